/** Runs the rules for peers on a model of Envoy's principals, and compares them with the meaning of the intentions. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import { compileGoRegexp } from '../../../base/regexp/regexp.ts'
import { drain } from '../../../base/slices.ts'
import type { Principal, RBAC, StringMatcher } from '../../../model/envoy/types.ts'
import { type Intention, NO_INTENTION } from '../../../model/mesh/intention.ts'
import { emptyConfig, type ProxyInput } from '../proxy.ts'
import type { PeerBundle, ProxyReader } from '../reader.ts'
import { httpAuthorization, networkAuthorization } from './inbound.ts'

const PEERS: PeerBundle[] = [
  { peer: 'a', trustDomain: 'a.consul', partition: '', roots: [] },
  { peer: 'b', trustDomain: 'b.consul', partition: 'Team', roots: [] },
]
const NAMES = ['web', 'web,x', 'web;x', 'w.b']
const GATEWAY = 'spiffe://local.consul/gateway/mesh/dc/dc1'

const idOf = (peer: string, name: string) =>
  `spiffe://${peer || 'local'}.consul${peer === 'b' ? '/ap/team' : ''}/ns/default/dc/dc1/svc/${name}`
const element = (fields: string) => `By=${GATEWAY};Hash=00;Cert="x";${fields}`
const appended = (header: string, uri: string) => `${header},By=${idOf('', 'api')};Hash=00;Subject="";URI=${uri}`

function rules(intentions: Intention[], defaultAllow: boolean, peers = PEERS) {
  const reader = {
    read: (query: string) => (query === 'intentions' ? intentions : 'local.consul'),
    each: (items: string[], fn: (item: string) => unknown) => [...items].map(fn),
    warn() {},
  } as unknown as ProxyReader
  const proxy = { service: { Kind: 'connect-proxy' }, defaultAllow, envoyVersion: '1.26.0' } as ProxyInput
  const config = emptyConfig()
  drain(httpAuthorization(reader, proxy, config, 'api', peers))
  return {
    http: config.filters.at(-1)!.typed_config!.rules as RBAC,
    tcp: (peer: string) =>
      drain(
        networkAuthorization(
          reader,
          proxy,
          'api',
          peers.find((each) => each.peer === peer),
        ),
      ).typed_config!.rules as RBAC,
  }
}

function allows(rbac: RBAC, certificate: string, header = ''): boolean {
  const text = ({ prefix, safe_regex }: StringMatcher, value: string) =>
    prefix === undefined ? compileGoRegexp(`^(?:${safe_regex!.regex})$`).test(value) : value.startsWith(prefix)
  const matches = (principal: Principal): boolean => {
    if (principal.and_ids) return principal.and_ids.ids!.every(matches)
    if (principal.or_ids) return principal.or_ids.ids!.some(matches)
    if (principal.not_id) return !matches(principal.not_id)
    if (principal.header) return text(principal.header.string_match!, header)
    return principal.any ?? text(principal.authenticated!.principal_name!, certificate)
  }
  return Object.values(rbac.policies!).some(({ principals }) => principals!.some(matches)) === (rbac.action === 'ALLOW')
}

const intention = (SourcePeer: string, SourceName: string, Action: string): Intention => ({
  ...NO_INTENTION,
  SourcePeer,
  SourceName,
  Action,
})

test("each cluster's services get only that cluster's intentions", () => {
  for (let seed = 0; seed < 100; seed++) {
    const random = seededRandom(seed)
    const pick = <T>(items: T[]) => items[random.int(items.length)]!
    const defaultAllow = seed % 2 === 0
    const intentions = Array.from({ length: random.int(7) }, () =>
      intention(pick(['', 'a', 'b', 'c']), pick(['*', ...NAMES]), pick(['allow', 'deny'])),
    )
    const { http, tcp } = rules(intentions, defaultAllow)
    const find = (peer: string, name: string) =>
      intentions.find((each) => each.SourcePeer === peer && [name, '*'].includes(each.SourceName))
    for (const peer of ['', 'a', 'b']) {
      for (const name of NAMES) {
        const fallback = defaultAllow && find('', '*')?.Action !== 'deny'
        const own = find(peer, name)
        const expected = own === undefined ? fallback : own.Action === 'allow'
        const id = idOf(peer, name)
        // A local service can send any header.
        const overHttp =
          peer === ''
            ? allows(http, id, appended(element(`URI=${idOf('a', 'web')}`), id))
            : allows(http, GATEWAY, appended(element(`URI=${id}`), GATEWAY))
        assert.deepEqual([overHttp, allows(tcp(peer), id)], [expected, expected], `seed ${seed}: ${id}`)
      }
    }
  }
})

test("an intention matches both Consul's spelling of a name and ours", () => {
  for (const [action, defaultAllow] of [
    ['allow', false],
    ['deny', true],
  ] as const) {
    const { http, tcp } = rules(
      ['', 'a'].map((peer) => intention(peer, "w*'(b)!", action)),
      defaultAllow,
    )
    const verdictsOn = (name: string) => [
      allows(tcp(''), idOf('', name)),
      allows(tcp('a'), idOf('a', name)),
      allows(http, GATEWAY, element(`URI=${idOf('a', name)}`)),
    ]
    for (const name of ["w*'(b)!", 'w%2A%27%28b%29%21']) assert.ok(!verdictsOn(name).includes(defaultAllow), name)
    assert.ok(!verdictsOn('wb').includes(!defaultAllow))
  }
})

test("a peer's certificate cannot make the header name another peer's service", () => {
  const [own, victim] = [idOf('a', 'other'), idOf('b', 'web')]
  const forged = [
    `URI=${own};URI=${victim}`,
    `URI=${own},;URI=${victim}`,
    `URI=${own};DNS=x;URI=${victim}`,
    `Subject="CN=x\\;URI=${victim},By=spiffe://x";URI=${own}`,
  ]
  for (const defaultAllow of [false, true]) {
    const { http } = rules([intention('b', 'web', 'allow'), intention('a', '*', 'deny')], defaultAllow)
    assert.ok(allows(http, GATEWAY, element(`Subject="";URI=${victim}`)))
    for (const fields of forged) assert.ok(!allows(http, GATEWAY, appended(element(fields), GATEWAY)), fields)
  }
})

test("the DNS names that Consul's gateways forward do not change whose intention applies", () => {
  const header = element(`URI=${idOf('a', 'web')};DNS=*.api-gateway.consul;DNS=web.test`)
  for (const each of [header, appended(header, GATEWAY)]) {
    assert.ok(allows(rules([intention('a', 'web', 'allow')], false).http, GATEWAY, each))
    assert.ok(!allows(rules([intention('a', 'web', 'deny')], true).http, GATEWAY, each))
  }
})

test('under default allow, a gateway passes only for a peer that the service is exported to', () => {
  const forwards = (peers: PeerBundle[], id: string) =>
    allows(rules([], true, peers).http, GATEWAY, element(`URI=${id}`))
  assert.ok(forwards(PEERS, idOf('a', 'web')))
  assert.ok(!forwards([], idOf('a', 'web')))
  assert.ok(!forwards(PEERS, idOf('c', 'web')))
  assert.ok(!forwards(PEERS, idOf('', 'web')))
  assert.ok(!allows(rules([intention('a', 'web', 'deny')], true).tcp(''), GATEWAY))
})
