/** test/system/network/transparent-proxy.test.ts gives these rules to the kernel. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { proxyPorts, type Redirection, restoreInput } from './redirect.ts'
import type { Registration } from './registration.ts'

const BASIC: Redirection = {
  proxyUid: '1234',
  inboundPort: 20000,
  outboundPort: 15001,
  dns: { ip: '', port: 0 },
  excludedInboundPorts: [],
  excludedOutboundPorts: [],
  excludedCidrs: [],
  excludedUids: [],
}
const rules = (changes: Partial<Redirection>, current = '') =>
  restoreInput({ ...BASIC, ...changes }, current)
    .split('\n')
    .filter((line) => line.startsWith('-'))

test("exclusions precede the redirection, and only an earlier run's jumps are deleted", () => {
  const excluded = { excludedInboundPorts: ['22'], excludedOutboundPorts: ['80:90'], excludedUids: ['backup'] }
  const current = '-P OUTPUT ACCEPT\n-A OUTPUT -j DOCKER\n-A OUTPUT -p tcp -j CONSUL_PROXY_OUTPUT\n'
  assert.deepEqual(rules({ ...excluded, excludedCidrs: ['10.0.0.0/8'] }, current), [
    '-D OUTPUT -p tcp -j CONSUL_PROXY_OUTPUT',
    '-A OUTPUT -p tcp -j CONSUL_PROXY_OUTPUT',
    '-A CONSUL_PROXY_OUTPUT -m owner --uid-owner 1234 -j RETURN',
    '-A CONSUL_PROXY_OUTPUT -m owner --uid-owner backup -j RETURN',
    '-A CONSUL_PROXY_OUTPUT -d 127.0.0.1/32 -j RETURN',
    '-A CONSUL_PROXY_OUTPUT -d 10.0.0.0/8 -j RETURN',
    '-A CONSUL_PROXY_OUTPUT -p tcp --dport 80:90 -j RETURN',
    '-A CONSUL_PROXY_OUTPUT -j CONSUL_PROXY_REDIRECT',
    '-A CONSUL_PROXY_REDIRECT -p tcp -j REDIRECT --to-ports 15001',
    '-A PREROUTING -p tcp -j CONSUL_PROXY_INBOUND',
    '-A CONSUL_PROXY_INBOUND -p tcp --dport 22 -j RETURN',
    '-A CONSUL_PROXY_INBOUND -p tcp -j CONSUL_PROXY_IN_REDIRECT',
    '-A CONSUL_PROXY_IN_REDIRECT -p tcp -j REDIRECT --to-ports 20000',
  ])
})

test('DNS goes to an address, or from one address to another port', () => {
  const udp = (dns: Redirection['dns']) => rules({ dns }).filter((rule) => rule.includes('udp'))
  assert.deepEqual(udp({ ip: '10.0.0.2', port: 0 }), [
    '-A OUTPUT -p udp --dport 53 -j CONSUL_DNS_REDIRECT',
    '-A CONSUL_DNS_REDIRECT -p udp --dport 53 -j DNAT --to-destination 10.0.0.2',
  ])
  assert.deepEqual(udp({ ip: '', port: 8600 }), [
    '-A OUTPUT -p udp -d 127.0.0.1 --dport 53 -j CONSUL_DNS_REDIRECT',
    '-A CONSUL_DNS_REDIRECT -p udp -d 127.0.0.1 --dport 53 -j DNAT --to-destination 127.0.0.1:8600',
  ])
})

test('a value cannot add options or rules', () => {
  for (const text of ['80 -j ACCEPT', '80\n-F', '80\n', '-F', '"80', '']) {
    for (const key of ['excludedInboundPorts', 'excludedOutboundPorts', 'excludedCidrs', 'excludedUids'])
      assert.throws(() => rules({ [key]: [text] }), /^Error: invalid /)
    assert.throws(() => rules({ dns: { ip: `${text}1`, port: 0 } }), /invalid DNS address/)
  }
  assert.throws(() => rules({ inboundPort: 65_536 }), /invalid inbound port/)
})

test("a registration's metrics, exposed paths and exposed checks stay reachable", () => {
  const registration = (proxy: object) =>
    ({ Port: 21000, Proxy: { DestinationServiceName: 'web', ...proxy } }) as Registration
  const checks = [
    { ServiceName: 'web', ExposedPort: 21500 },
    { ServiceName: 'web', ExposedPort: 0 },
    { ServiceName: 'db', ExposedPort: 21501 },
  ] as HealthCheck[]
  const configured = registration({
    Config: { bind_port: '21001', envoy_prometheus_bind_addr: '0.0.0.0:9102' },
    TransparentProxy: { OutboundListenerPort: 15002 },
    Expose: { Paths: [{ ListenerPort: 8080 }] },
  })
  assert.deepEqual(proxyPorts(configured, checks), {
    inboundPort: 21001,
    outboundPort: 15002,
    excludedInboundPorts: ['9102', '8080', '21500'],
  })
  assert.deepEqual(proxyPorts(registration({}), []), {
    inboundPort: 21000,
    outboundPort: 15001,
    excludedInboundPorts: [],
  })
  assert.throws(() => proxyPorts(registration({ Config: { bind_port: 'x' } }), []), /invalid Proxy.Config.bind_port/)
})
