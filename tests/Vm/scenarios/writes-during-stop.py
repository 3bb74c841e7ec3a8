"""Stops a daemon, and writes to its device until the daemon has ended. Usage: DEVICE PROCESS_ID

No write waits for the one before, so some arrive in each stage of the stop.
"""

import mmap
import os
import signal
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor

BLOCK = 4096
FIRST_OFFSET = 1 << 20
MOST_WRITES = 1000

device = os.open(sys.argv[1], os.O_WRONLY | os.O_DIRECT)
daemon = int(sys.argv[2])
block = mmap.mmap(-1, BLOCK)
writes: list[Future[int]] = []
with ThreadPoolExecutor(MOST_WRITES) as threads:
    os.kill(daemon, signal.SIGTERM)
    while os.path.exists(f"/proc/{daemon}") and len(writes) < MOST_WRITES:
        writes.append(threads.submit(os.pwrite, device, block, FIRST_OFFSET + len(writes) * BLOCK))
        time.sleep(0.005)
assert {write.result() for write in writes} == {BLOCK}
print(f"{len(writes)} writes have succeeded")
