"""Run a program, and then print one line of JSON with its exit status and the resources that it used.

Linux starts a child's peak memory at that of its parent. scripts/bench is larger than some of the programs that it
measures, so they are started from this small process.
"""

import json
import os
import sys

_, status, used = os.wait4(os.posix_spawnp(sys.argv[1], sys.argv[1:], os.environ), 0)
print("\n" + json.dumps({"status": os.waitstatus_to_exitcode(status), "cpuSeconds": used.ru_utime + used.ru_stime,
                         "peakRSSBytes": used.ru_maxrss * 1024, "bytesWritten": used.ru_oublock * 512}))
