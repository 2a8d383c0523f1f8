import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConsulError, errorFromText, kindOf, refused } from './errors.ts'

test("a forwarded error gets its kind from Consul's text, and keeps its code and message", () => {
  for (const [text, kind] of [
    ["rpc: can't find service Peering.List", 'unknown-method'],
    ['the server at 10.0.0.1:8300 runs a version without ACL.CheckAndSet: upgrade the servers', 'unknown-method'],
    ['Connect must be enabled in order to use this endpoint', 'mesh-disabled'],
    ['Failed to create boolean expression evaluator: 1:8 (7): no match found', 'invalid-filter'],
    ['SPIFFE ID in CSR from a different datacenter: dc2, we are dc1', 'invalid-identity'],
    ['Rate limit reached, try again later', 'signing-rate-limited'],
    ['failed intention lookup: index error: UUID must be 36 characters', 'invalid-intention-id'],
    ["Unknown service ID 'web' for check ID 'app'", 'unknown-service'],
    ['failed inserting check: Missing service registration', 'missing-service'],
    ['Must provide key', undefined],
  ]) {
    const message = `rpc error making call: ${text}`
    const error = errorFromText(message)
    assert.deepEqual([error.code, error.kind, error.message], ['refused', kind, message])
  }
})

test('a local error has the kind that it was given or that of its cause, whatever its text', () => {
  assert.equal(kindOf(refused('Invalid name "SPIFFE ID"')), undefined)
  assert.equal(kindOf(new Error('CA is uninitialized')), undefined)
  const cause = refused('not yet', 'ca-uninitialized')
  assert.equal(kindOf(new ConsulError('refused', 'wrapped', { cause })), 'ca-uninitialized')
})

test("a server's refusal of a size has the same status through a client agent", () => {
  const codeOf = (text: string) => errorFromText(`rpc error making call: ${text}`).code
  for (const text of [
    'Transaction results too large: its operations return more than 16777216 bytes repeatedly',
    'Transaction contains too many operations (513 > 512)',
    'Transaction too large: its checks would hold more than 16777216 bytes',
    'RPC request too large: the arguments of KVS.Get are limited to 65536 values',
    'Registration too large: it has more than 4096 checks',
    'Session too large: it has more than 4096 checks',
    'Check too large: it has more than 65536 values',
    'Node "n" too large: it would have too many instances',
  ])
    assert.equal(codeOf(text), 'too-large', text)
  assert.equal(codeOf('error parsing regexp: expression too large: `a`'), 'refused')
})
