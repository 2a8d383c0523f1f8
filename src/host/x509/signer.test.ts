import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { PROGRAM } from './program.ts'
import { makeCertSigner } from './signer.ts'

const ROOT = { privateKey: '', certificate: '', keyType: 'ec', keyBits: 256, clusterId: 'a', serial: 1 }

function watchedSigner(t: TestContext) {
  const children: ChildProcess[] = []
  const onSpawn = (message: unknown) => void children.push((message as { process: ChildProcess }).process)
  const signer = makeCertSigner()
  subscribe('child_process', onSpawn)
  t.after(() => {
    unsubscribe('child_process', onSpawn)
    signer.stop()
  })
  return { signer, children }
}

test('the default CA is created, loaded and used without a child process', async (t) => {
  const { signer, children } = watchedSigner(t)
  const validity = { now: Date.UTC(2026, 0, 1), lifeMs: 3_600_000 }
  const { privateKey, certificate } = await signer.run('makeRoot', { ...ROOT, ...validity })
  const authority = await signer.run('makeRoot', { ...ROOT, ...validity, privateKey, certificate })
  const names = [{ type: 'dns', value: 'web' } as const]
  const { request } = await signer.run('request', { names, authority: false, keyType: 'ec', keyBits: 256 })
  const leaf = await signer.run('signLeaf', { request, names, authority, serial: 2, ...validity })
  assert.equal(leaf.signerId, authority.keyId)
  assert.equal(children.length, 0)
})

test('the child is stopped after a second, unless it was needed again soon', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const { signer, children } = watchedSigner(t)
  const killedAfter = (ms: number) => {
    t.mock.timers.tick(ms)
    return children.map(({ killed }) => killed)
  }
  await assert.rejects(signer.run('factsOf', 'no certificate'), { code: 'refused' })
  assert.deepEqual(killedAfter(1_000), [true])
  t.mock.method(performance, 'now', () => 0)
  await assert.rejects(signer.run('factsOf', 'no certificate'))
  assert.deepEqual(killedAfter(29_000), [true, false])
  assert.deepEqual(killedAfter(1_000), [true, true])
})

test('the signing process exits silently when its agent is gone', async () => {
  const script = fileURLToPath(new URL('signer.ts', import.meta.url))
  const child = spawn(process.execPath, [script, PROGRAM], {
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    env: {},
  })
  const stderr = child.stderr!.setEncoding('utf8').toArray()
  child.send({ id: 1, task: 'no such task', wish: {} }, () => child.disconnect())
  assert.deepEqual(await once(child, 'exit'), [0, null])
  assert.equal((await stderr).join(''), '')
})
