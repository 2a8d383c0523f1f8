/** Reaping of orphaned processes, as PID 1 of a PID namespace. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { loadLibc } from '../../../src/host/net/unix-datagram.ts'
import { endedChildren } from '../../../src/host/process/reap.ts'

const pidNamespace = ['--pid', '--fork', '--mount-proc', '--kill-child']
const canBePid1 = process.platform === 'linux' && spawnSync('unshare', [...pidNamespace, 'true']).status === 0
const skip = (!canBePid1 || loadLibc() === undefined) && 'needs root, and permission to create PID namespaces'

test('PID 1 reaps orphans, and leaves its own children to Node.js', { skip }, async () => {
  const program = `
    import { spawn } from 'node:child_process'
    import { once } from 'node:events'
    import { endedChildren, reapOrphans } from ${JSON.stringify(import.meta.resolve('../../../src/host/process/reap.ts'))}
    import { loadLibc } from ${JSON.stringify(import.meta.resolve('../../../src/host/net/unix-datagram.ts'))}
    const { waitpid } = loadLibc()
    await once(spawn('sh', ['-c', 'sleep 0.05 & exit 0']), 'close')
    let most = 0
    reapOrphans({
      async ended() {
        const found = await endedChildren(1)
        most = Math.max(most, found.size)
        if (most > 0 && found.size === 0) {
          const [code] = await once(spawn('sh', ['-c', 'exit 3']), 'exit')
          console.log('process', process.pid, 'orphans', most, 'own', code)
          process.exit()
        }
        return found
      },
      reap: (pid) => waitpid(pid, new Uint8Array(4), 1),
      after: (ms, run) => setTimeout(run, 20),
    })`
  const child = spawn('unshare', [...pidNamespace, process.execPath, '--input-type=module', '-e', program])
  let out = ''
  child.stdout.on('data', (bytes) => {
    out += bytes
  })
  await once(child, 'close')
  assert.equal(out, 'process 1 orphans 1 own 3\n')
  assert.deepEqual(await endedChildren(process.pid), new Map())
})
