import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeCertSigner } from './signer.ts'

test('invalid input is refused, and is not reported as a bug', async () => {
  const signer = makeCertSigner()
  await assert.rejects(signer.run('factsOf', 'no certificate'), { code: 'refused' })
  await assert.rejects(signer.run('readNames', { request: 'x' }), {
    code: 'refused',
    message: 'no PEM-encoded data found',
  })
})

test('stopping does not wait for a key that is being generated', async () => {
  const signer = makeCertSigner()
  const running = signer.run('request', { names: [], authority: true, keyType: 'rsa', keyBits: 2048 })
  signer.stop()
  await assert.rejects(running, { code: 'shutting-down' })
})
