import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Authorizer } from '../acl/authorizer.ts'
import { authorizeCsr, grantedNames } from './csr.ts'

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

const ALL: Authorizer = { all: true, allowed: () => true }
const WEB = 'spiffe://cluster.consul/ns/default/dc/dc1/svc/web'

test('no spelling of a SPIFFE ID gets past an intention that denies the service', () => {
  const spellings = [
    'SPIFFE://Cluster.consul/ns/default/dc/dc1/svc/web',
    'spiffe://cluster.consul/ns/default/dc/dc1/svc/%77eb',
    'spiffe://cluster.consul/ap/other/ns/other/dc/dc1/svc/web',
  ]
  for (const value of spellings) {
    const names = [{ type: 'url' as const, value }]
    const granted = grantedNames(names, authorizeCsr(names, ALL, 'dc1'), 'cluster.consul')
    assert.deepEqual(granted, [{ type: 'url', value: WEB }])
  }
})

test("a CSR cannot claim another service's identity as a DNS name", () => {
  const names = [
    { type: 'url' as const, value: WEB },
    { type: 'dns' as const, value: WEB.replace('web', 'admin') },
  ]
  assert.throws(() => authorizeCsr(names, ALL, 'dc1'), /SPIFFE ID as a DNS name/)
})

test('only a server gets the name by which peers verify the servers', () => {
  const grant = (url: string, dns: string) => {
    const names = [
      { type: 'url' as const, value: url },
      { type: 'dns' as const, value: dns },
    ]
    return grantedNames(names, authorizeCsr(names, ALL, 'dc1'), 'cluster.consul')
  }
  const name = 'server.dc1.peering.cluster.consul'
  for (const path of Object.keys(NEEDED).filter((each) => !each.includes('/server/'))) {
    for (const dns of [name, `${name.toUpperCase()}.`, name.replace('server', '*')]) {
      assert.throws(() => grant(`spiffe://cluster.consul${path}`, dns), /only for a server/)
    }
  }
  assert.equal(grant('spiffe://cluster.consul/agent/server/dc/dc1', name).length, 2)
  assert.equal(grant(WEB, 'web.peering.example.com').length, 2)
})

test('a CSR has exactly one URI', () => {
  for (const uris of [[], [WEB, WEB.replace('web', 'db')], [WEB, 'https://example.com']]) {
    const names = uris.map((value) => ({ type: 'url' as const, value }))
    assert.throws(() => authorizeCsr(names, ALL, 'dc1'), /invalid number of URIs/)
  }
})
