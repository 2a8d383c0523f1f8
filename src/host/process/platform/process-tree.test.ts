import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { descendants, signalTree, waitForExit } from './process-tree.ts'

const skip = !existsSync(`/proc/${process.pid}/stat`) && 'requires /proc'

test('signals a shell and all its descendants', { skip }, async () => {
  const child = spawn('sh', ['-c', 'sh -c "sleep 60; true" & echo; sleep 60; true'], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  const exited = new Promise((done) => child.once('exit', (_, signal) => done(signal)))
  await new Promise((done) => child.stdout.once('data', done))
  let tree = descendants(child.pid!)
  while (tree.length < 4) {
    await new Promise((done) => setTimeout(done, 5))
    tree = descendants(child.pid!)
  }
  assert.equal(tree[0]!.pid, child.pid)
  // A reused PID is not signalled.
  signalTree([{ pid: tree[1]!.pid, startTime: '1' }], 'SIGKILL')
  assert.equal(descendants(child.pid!).length, 4)
  signalTree(tree, 'SIGTERM')
  await waitForExit(tree)
  assert.equal(await exited, 'SIGTERM')
  assert.deepEqual(descendants(child.pid!).slice(1), [])
})
