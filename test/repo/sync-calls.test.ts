/** Keeps synchronous file calls out of a running agent: on a hung disk, one of them stops its main thread. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const SRC = resolve(import.meta.dirname, '../../src')
const AGENT = [
  '{agent,base,core,host,model,serve,wire}/**/*.ts',
  '{cli/agent,main/built}/*.ts',
  'cli/{commands/agent,output-queue}.ts',
]
const SYNC_CALL = /\b\w+Sync\b[^;=]*?\}( from | = process\.getBuiltinModule\()'node:(fs|child_process)'|\bfs\.\w+Sync\b/

const ALLOWED = {
  'only in commands that prepare a machine': [
    'host/consul-data/stale-guard.ts',
    'host/disk/claimed-directory.ts',
    'host/disk/pinned-path.ts',
    'host/process/accounts.ts',
  ],
  'only before the agent runs': [
    'agent/config/input/files.ts',
    'cli/agent/early-addresses.ts',
    'main/built/stale.ts',
    'host/consul-data/bolt-file.ts',
    'host/consul-data/in-use.ts',
    'host/consul-data/process-files.ts',
    'host/consul-data/raft-wal.ts',
    'host/disk/page-file.ts',
    'host/old-log/lmdb-file.ts',
    'host/old-log/old-log.ts',
    'host/net/bind.ts',
    'host/process/inheritance.ts',
    'host/process/installed-command.ts',
    'host/process/machine-id.ts',
  ],
  'only /proc, /sys, pipes and sockets': [
    'cli/agent/resource-reports.ts',
    'cli/output-queue.ts',
    'host/net/interfaces.ts',
    'host/net/kept-sockets.ts',
    'host/net/udp.ts',
    'host/process/capacity.ts',
    'host/process/child-bytes.ts',
    'host/process/child-pipes.ts',
    'host/process/descriptors.ts',
    'host/process/handover.ts',
    'host/process/helper-process.ts',
    'host/process/pipe-pool.ts',
    'host/process/platform/process-tree.ts',
    'host/process/prometheus.ts',
    'host/process/usage.ts',
    'host/workers/shared-udp.ts',
    'host/workers/sockets.ts',
  ],
  'only the disk of the system or of the program': [
    'main/built/pack.ts',
    'host/net/resolver-files.ts',
    'host/process/platform/kill.ts',
    'host/workers/thread.ts',
  ],
}

test('a running agent makes no synchronous call on the disks of its data, logs and configuration', () => {
  const found = globSync(AGENT, { cwd: SRC })
    .filter((file) => !/\.(test|suite|testing)\.ts$|\/testdata\//.test(file))
    .filter((file) => SYNC_CALL.test(readFileSync(join(SRC, file), 'utf8')))
  assert.deepEqual(found.sort(), Object.values(ALLOWED).flat().sort())
})
