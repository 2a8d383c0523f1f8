import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Authorizer } from '../acl/authorizer.ts'
import { authorizeCsr } from './csr.ts'

const NEEDED = {
  '/ns/default/dc/dc1/svc/web': 'service:write:web',
  '/agent/client/dc/dc1/id/node1': 'node:write:node1',
  '/gateway/mesh/dc/dc1': 'mesh:write:',
  '/agent/server/dc/dc1': 'acl:write:',
}

for (const [path, needed] of Object.entries(NEEDED)) {
  test(`a CSR for ${path} needs ${needed} and nothing else`, () => {
    const names = [{ type: 'url' as const, value: `spiffe://cluster.consul${path}` }]
    const onlyThat: Authorizer = { all: false, allowed: (...args) => args.join(':') === needed }
    const allButThat: Authorizer = { all: false, allowed: (...args) => args.join(':') !== needed }
    assert.equal(authorizeCsr(names, onlyThat, 'dc1').host, 'cluster.consul')
    assert.throws(() => authorizeCsr(names, allButThat, 'dc1'), { code: 'permission-denied' })
  })
}
