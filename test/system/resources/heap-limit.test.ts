/** An agent under a parent cgroup that libuv does not see. Its files are imitated in a mount namespace. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { CONSUL } from '../../support/launch.ts'
import { namespacesUnavailable } from '../../support/namespaces.ts'

const PRINT_LIMIT =
  'data:text/javascript,import v8 from "node:v8";console.log(v8.getHeapStatistics().heap_size_limit/2**20)'

/** `exec` keeps the PID, and with it the overlaid files in /proc. */
const IN_SLICE = `mount -t tmpfs none /mnt
  mkdir -p /mnt/slice/agent
  echo 536870912 >/mnt/slice/memory.max
  echo 0::/slice/agent >/mnt/cgroup
  echo '1 0 0:1 / /mnt rw - cgroup2 cgroup2 rw' >/mnt/mountinfo
  for file in cgroup mountinfo; do mount --bind /mnt/$file /proc/$$/$file; done
  printf '#!/bin/sh\\nexec "$NODE" --import "$PRINT_LIMIT" "$@"' >/mnt/node
  chmod +x /mnt/node
  PROCONSUL_NODE=/mnt/node exec "$0" agent -help`

test("an agent's heap limit follows the limit of a parent cgroup", { skip: namespacesUnavailable() }, () => {
  const env = { ...process.env, NODE: process.execPath, PRINT_LIMIT }
  const out = execFileSync('unshare', ['--mount', 'sh', '-ec', IN_SLICE, CONSUL], {
    env,
    encoding: 'utf8',
    timeout: 60_000,
  })
  const limitMb = Number(out.match(/^[\d.]+$/gm)?.at(-1))
  // The young generation comes on top of 75 %.
  assert.ok(limitMb >= 384 && limitMb < 450, out)
})
