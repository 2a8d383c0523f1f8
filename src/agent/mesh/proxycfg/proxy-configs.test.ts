/** Tests what a proxy gets while its generator fails, a certificate is refused or its token cannot be resolved. */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { rule, tokenWith } from '../../../../test/support/authorizers.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { webProxy } from '../../../core/local/local.testing.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { DOWN_ACCESSOR } from '../../../model/acl/acl.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import type { ResourceSet, ResourceType } from '../../../model/envoy/resources.ts'
import { ConsulError } from '../../../model/errors.ts'
import { NO_INTENTION } from '../../../model/mesh/intention.ts'
import { RevocableToken, staticToken } from '../../acl/resolved-token.ts'
import { makeProxyConfigs, type ProxyConfigsDeps } from './proxy-configs.ts'

const GATEWAY: NodeService = { ...webProxy(), Kind: 'terminating-gateway', Service: 'gateway' }
const link = (Name: string) => ({ Service: { Name }, ServiceKind: 'service', CAFile: '' })

/**
 * One proxy of an agent under default deny. Its blocking reads return on `change`.
 * @param tokens those of its registration and its stream, as the texts of their rules. Without them, all is allowed.
 */
async function watch(t: TestContext, service: NodeService, hasCa = true, tokens = { registration: '', stream: '' }) {
  const calls: string[] = []
  const state = { service, hasCa, sources: ['billing'], serial: 1, token: new RevocableToken(allowAll, undefined) }
  const waiting: ((value?: unknown) => void)[] = []
  const nextChange = () => new Promise((done) => waiting.push(done))
  const replies: Record<string, () => object> = {
    'ConnectCA.Roots': () => ({ TrustDomain: 'cluster.consul', Roots: [{ RootCert: 'root' }] }),
    'ConfigEntry.Get': () => ({ Entry: null }),
    'ConfigEntry.ResolveServiceConfig': () => ({ ProxyConfig: {}, Destination: {} }),
    'Catalog.GatewayServices': () => ({ Services: [link('refused'), link('db')] }),
    'Health.ServiceNodes': () => ({ Nodes: [] }),
    'Internal.ExportedPeeredServices': () => ({ Services: null }),
    'Intention.Match': () => ({
      Matches: [state.sources.map((SourceName) => ({ ...NO_INTENTION, SourceName, Action: 'allow' }))],
    }),
  }
  const backend = {
    self: {
      nodeName: 'n1',
      datacenter: 'dc1',
      domain: 'consul.',
      nextChange,
      services: () => [{ service: state.service, token: tokens.registration }],
    },
    stopping: new Cancellation(),
    async call(method: string, { MinQueryIndex, Token }: { MinQueryIndex?: number; Token?: string }) {
      calls.push(`${method} ${Token}`)
      if (MinQueryIndex) await nextChange()
      while (method === 'ConnectCA.Roots' && !state.hasCa) await nextChange()
      return replies[method]?.() ?? new Promise(() => {})
    },
    async leaf({ service, index }: { service: string; index: number }) {
      if (service === 'refused') throw new ConsulError('permission-denied')
      if (index > 0) await nextChange()
      return { issued: { ModifyIndex: state.serial, CertPEM: `${service} ${state.serial}`, PrivateKeyPEM: 'key' } }
    },
  }
  const configs = makeProxyConfigs({
    host: withScheduler({ now: () => 0, wake: () => () => {}, soon: queueMicrotask, random: seededRandom(1) }),
    backend,
    resolveToken: (rules: string) => (rules === '' ? state.token : staticToken(tokenWith(rules))),
    ipv6: false,
    watchDefaultAllow(publish: (allows: boolean) => void) {
      publish(false)
      return () => {}
    },
    log: silentLog,
  } as unknown as ProxyConfigsDeps)
  let latest: ResourceSet | undefined
  const stop = configs.watch(
    { serviceId: service.ID, nodeName: '', token: tokens.stream, envoyVersion: '' },
    { registration() {}, resources: (resources) => (latest = resources), failed: assert.ifError },
  )
  t.after(stop)
  await settle()
  return {
    calls,
    /** The encoded resources, in which strings are readable. */
    text: (type: ResourceType) => Buffer.concat([...latest![type].values()].map(({ bytes }) => bytes)).toString(),
    isFallback: () => latest?.isFallback,
    isConfigured: () => latest !== undefined,
    async change(changes: Partial<typeof state>) {
      const { token } = state
      Object.assign(state, changes)
      if (state.token !== token) token.revoke()
      for (const wake of waiting.splice(0)) wake()
      await settle()
    },
  }
}

const OBSTACLES = {
  fails: (Config: object) => webProxy({ Config: { ...Config, envoy_public_listener_json: '{' } }),
  'is pending': (Config: Record<string, string>) => webProxy({ Config, Mode: 'transparent' }),
}

for (const [obstacle, blocked] of Object.entries(OBSTACLES)) {
  for (const protocol of ['tcp', 'http']) {
    test(`${protocol} intentions apply while the generator ${obstacle}`, async (t) => {
      const proxy = await watch(t, webProxy({ Config: { protocol } }))
      const type = protocol === 'tcp' ? 'listeners' : 'filters'
      await proxy.change({ service: { ...blocked({ protocol }), Port: 22000 } })
      assert.match(proxy.text(type), /svc\/billing/)
      await proxy.change({ sources: ['shop'] })
      assert.match(proxy.text(type), /svc\/shop/)
      assert.doesNotMatch(proxy.text(type), /svc\/billing/)
      assert.match(proxy.text('listeners'), /:21000/)
      await proxy.change({ service: { ...webProxy({ Config: { protocol } }), Port: 22000 } })
      assert.match(proxy.text('listeners'), /:22000/)
    })
  }
}

const FAILING = {
  'an invalid listener': { Config: { protocol: 'http', envoy_public_listener_json: '{' } },
  'an invalid cluster': { Config: { protocol: 'http', envoy_local_cluster_json: '{' } },
  'a failing required extension': {
    Config: { protocol: 'http' },
    EnvoyExtensions: [{ Name: 'unknown', Required: true, Arguments: null, EnvoyVersion: '', ConsulVersion: '' }],
  },
}

for (const [obstacle, settings] of Object.entries(FAILING)) {
  test(`a watch that starts with ${obstacle} yields a fallback with current intentions and certificates`, async (t) => {
    const proxy = await watch(t, webProxy(settings))
    await proxy.change({ sources: ['shop'], serial: 2 })
    assert.equal(proxy.isFallback(), true)
    assert.match(proxy.text('filters'), /svc\/shop/)
    assert.match(proxy.text('secrets'), /web 2/)
    await proxy.change({ service: webProxy({ Config: { protocol: 'http' } }) })
    assert.equal(proxy.isFallback(), false)
  })
}

test("a proxy that is registered for another service gets no renewal of the previous one's certificate", async (t) => {
  const proxy = await watch(t, webProxy())
  await proxy.change({ service: webProxy({ DestinationServiceName: 'refused' }) })
  await proxy.change({ serial: 2 })
  assert.match(proxy.text('secrets'), /web 1/)
})

test('a proxy gets nothing until the CA has roots', async (t) => {
  const proxy = await watch(t, webProxy(), false)
  assert.equal(proxy.isConfigured(), false)
  await proxy.change({ hasCa: true })
  assert.match(proxy.text('secrets'), /root/)
})

test('a refused certificate does not hold up the other services of a terminating gateway', async (t) => {
  const proxy = await watch(t, GATEWAY)
  assert.match(proxy.text('secrets'), /db 1/)
  assert.doesNotMatch(proxy.text('listeners'), /refused/)
})

test("the down policy changes neither the default action nor a gateway's services", async (t) => {
  const deny = { allowed: () => false, all: false, accessor: DOWN_ACCESSOR }
  for (const service of [webProxy(), GATEWAY]) {
    for (const authorizer of [deny, allowAll]) {
      const proxy = await watch(t, service)
      await proxy.change({ token: new RevocableToken(authorizer, undefined) })
      // Under default allow, no policy names an allowed source.
      assert.match(proxy.text('listeners'), /svc\/billing/)
      await proxy.change({ sources: ['shop'] })
      assert.match(proxy.text('listeners'), /svc\/shop/)
    }
  }
})

const withToken = (t: TestContext, service: NodeService, rules: string) =>
  watch(t, service, true, { registration: rules, stream: rules })

test("a proxy uses its stream's token if that of its registration cannot represent it, and waits if neither can", async (t) => {
  const [reader, writer] = [rule('service', 'web', 'read'), rule('service', 'web', 'write')]
  const proxy = await watch(t, webProxy(), true, { registration: reader, stream: writer })
  assert.ok(proxy.calls.includes(`Intention.Match ${writer}`))
  assert.ok(!proxy.calls.some((call) => call.endsWith(reader)))
  assert.equal((await withToken(t, webProxy(), reader)).isConfigured(), false)
})

test('a terminating gateway serves a service only with write access to it and read access to its intentions', async (t) => {
  const serves = async (db: string) => {
    const proxy = await withToken(t, GATEWAY, `${rule('service', 'gateway', 'write')} service "db" { ${db} }`)
    return /db 1/.test(proxy.text('secrets'))
  }
  assert.equal(await serves('policy = "write"'), true)
  assert.equal(await serves('policy = "read"'), false)
  assert.equal(await serves('policy = "write" intentions = "deny"'), false)
})
