# Run Sidekiq jobs, of which every third is scheduled. harness.py describes the journal.

require "sidekiq"

sentinels = ENV.fetch("APP_SENTINELS", "").split(",").map { |address| address.split(":") }.map { |host, port| { host:, port: Integer(port) } }
redis = { url: ENV.fetch("APP_URL") }
redis.merge!(sentinels:, role: :master) if sentinels.any?

Sidekiq.configure_client { |config| config.redis = redis }
Sidekiq.configure_server do |config|
  config.redis = redis
  config.options[:poll_interval_average] = 1
end

def note(event, job, detail = "")
  File.write(ENV.fetch("APP_JOURNAL"), "#{event} #{job} #{detail.split.join(" ")[0, 300]}\n", mode: "a")
end

class NoteJob
  include Sidekiq::Job

  def perform(job)
    note("done", job)
  end
end

unless Sidekiq.server?
  (0..).each_slice(Integer(ENV.fetch("APP_ROUND_JOBS"))) do |jobs|
    jobs.each do |job|
      note("sent", job)
      job % 3 == 2 ? NoteJob.perform_in(1, job) : NoteJob.perform_async(job)
      note("acknowledged", job)
    rescue Redis::BaseError => error
      note("error", job, "#{error.class}: #{error.message}")
    end
    sleep Float(ENV.fetch("APP_ROUND_SECONDS"))
  end
end
