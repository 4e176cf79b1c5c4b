"""Crawl a site on the loopback address with scrapy-redis, which keeps the start URLs, requests, seen links and items.

A job is a start page with two links to the same detail page. It is done when that page's item has been read.
"""

import http.server
import json
import sys
import threading
import time

from redis import Redis

import harness

BATCH_URLS = 32

redis = Redis.from_url(harness.URL)


class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        job = self.path.rpartition("/")[2]
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write((f"<h1>{job}</h1>" + 2 * f'<a href="/detail/{job}">more</a>').encode())


def crawl():
    from scrapy.crawler import CrawlerProcess
    from scrapy_redis.spiders import RedisSpider

    class Pages(RedisSpider):
        name = "pages"

        def parse(self, response):
            yield from response.follow_all(css="a", callback=self.parse_detail)

        def parse_detail(self, response):
            yield {"job": int(response.css("h1::text").get())}

    process = CrawlerProcess({
        "REDIS_URL": harness.URL,
        "SCHEDULER": "scrapy_redis.scheduler.Scheduler",
        "SCHEDULER_PERSIST": True,
        "DUPEFILTER_CLASS": "scrapy_redis.dupefilter.RFPDupeFilter",
        "ITEM_PIPELINES": {"scrapy_redis.pipelines.RedisPipeline": 300},
        "CONCURRENT_REQUESTS": BATCH_URLS,
        "HTTPPROXY_ENABLED": False,
        "TELNETCONSOLE_ENABLED": False,
        "LOG_LEVEL": "INFO",
    })
    process.crawl(Pages)
    process.start()


def read_items():
    while True:
        if popped := redis.blpop("pages:items", 2):
            harness.work(json.loads(popped[1])["job"])


def feed():
    site = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Site)
    threading.Thread(target=site.serve_forever, daemon=True).start()

    def send(job):
        # On a busy machine, the crawler would fall further and further behind.
        while redis.llen("pages:start_urls") >= BATCH_URLS:
            time.sleep(0.5)
        redis.rpush("pages:start_urls", json.dumps({"url": f"http://127.0.0.1:{site.server_port}/start/{job}"}))

    harness.produce(send)


if sys.argv[1:] == ["crawl"]:
    crawl()
elif sys.argv[1:] == ["items"]:
    read_items()
else:
    feed()
