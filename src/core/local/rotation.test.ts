import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkRegistration, Harness, service, ttl, web } from './local.testing.ts'

function registered(): Harness {
  const agent = new Harness().step({ kind: 'start' }).settle()
  const registration = web({ token: 'old', checks: [checkRegistration('beat', ttl(600))] })
  return agent
    .request({ kind: 'register-service', registration })
    .step({ kind: 'written', ticket: 1, ok: true })
    .settle()
}

function tokensAfterRotation(agent: Harness): string[] {
  agent.step({ kind: 'token-rotated', check: 'beat', from: 'old', to: 'new' }).settle()
  const { local } = agent.restart()
  return [...local.services(), ...local.checks()].map(({ token }) => token)
}

test('an instance and its checks move to the new token, apart from a check of another token', () => {
  const agent = registered()
  const registration = checkRegistration('theirs', ttl(600), { ServiceID: 'web' }, 'other')
  agent.request({ kind: 'register-check', registration }).step({ kind: 'written', ticket: 2, ok: true }).settle()
  assert.deepEqual(tokensAfterRotation(agent), ['new', 'new', 'other'])
})

test('what the catalog has not accepted from the old token does not get the new one', () => {
  const changes = [
    { kind: 'register-service', registration: web({ token: 'old', service: service('web', { Port: 666 }) }) },
    { kind: 'register-check', registration: checkRegistration('added', ttl(600), { ServiceID: 'web' }, 'old') },
  ] as const
  for (const change of changes) {
    const agent = registered().request(change).step({ kind: 'written', ticket: 2, ok: true })
    for (let call = agent.calls.shift(); call !== undefined; call = agent.calls.shift())
      agent.step({ kind: 'failed', id: call.id, code: 'acl-not-found', message: 'ACL not found' })
    assert.deepEqual(new Set(tokensAfterRotation(agent)), new Set(['old']), change.kind)
  }
})
