/** Named ports in the catalog: validation, the default port in `Port`, and data that was written without it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import type { NodeService, ServicePort } from '../../../model/catalog/service.ts'
import { PORT_NAME_LENGTH_MAX, PORTS_MAX } from '../../../model/catalog/service-ports.ts'
import { requestUse } from '../feature-uses.ts'

const port = (Name: string, Port: number, Default = false): ServicePort => ({ Name, Port, Default })
const Ports = [port('grpc', 9090), port('http', 8080, true)]
const web = (fields: Partial<NodeService>) => aService({ ID: 'web', Service: 'web', Port: 0, ...fields })
const registration = (fields: Partial<NodeService>) => aRegistration({ Node: 'n', Service: web(fields) })
const op = (Verb: 'set' | 'cas' | 'get' | 'delete', Service: NodeService) => ({
  KV: null,
  Intention: null,
  Node: null,
  Check: null,
  Session: null,
  Service: { Verb, Node: 'n', Service },
})

test('invalid ports are refused in registrations and transactions', () => {
  const many = Array.from({ length: PORTS_MAX + 1 }, (_, i) => port(`p${i}`, i + 1, i === 0))
  const cases: [Partial<NodeService>, string][] = [
    [{ Ports: [port(' ', 1, true)] }, 'Ports.Name cannot be empty'],
    [{ Ports: [port('a'.repeat(PORT_NAME_LENGTH_MAX + 1), 1, true)] }, 'Ports.Name cannot be longer than 128'],
    [{ Ports: [port('a', 0, true)] }, 'Ports.Port must be non-zero'],
    [{ Ports: [port('a', -1, true)] }, 'Ports.Port must be non-zero'],
    [{ Ports: [port('a', 65536, true)] }, 'Ports.Port of "a" cannot be above 65535'],
    [{ Ports: [port('a', 1, true), port('a', 2)] }, 'Ports.Name "a" has to be unique'],
    [{ Ports: [port('a', 1, true), port('b', 2, true)] }, 'only one port can be marked as default'],
    [{ Ports: [port('a', 1)] }, 'one of the Ports must be marked as Default'],
    [{ Ports: many }, 'Ports cannot have more than 256 entries'],
    [{ Ports, Port: 9090 }, 'Port 9090 differs from the default port 8080'],
    [{ Ports, SocketPath: '/a' }, 'Ports and SocketPath cannot both be set'],
  ]
  const cluster = makeCluster()
  for (const [fields, message] of cases) {
    const refusal = (error: Error) => error.message.includes(message)
    assert.throws(() => cluster.call('Catalog.Register', registration(fields)), refusal, message)
    const { Errors } = cluster.call('Txn.Apply', { Ops: [op('set', web(fields))] })
    assert.ok(Errors?.[0]?.What.includes(message), message)
  }
})

test('the row has the default port, also if the log entry lacks it, and can be registered again', () => {
  const cluster = makeCluster()
  const stored = () => cluster.call('Catalog.NodeServices', { Node: 'n' }).NodeServices!.Services.web!
  cluster.apply({ type: 'Register', body: registration({ Ports }) })
  const first = stored()
  assert.deepEqual([first.Port, first.Ports], [8080, Ports])
  for (const again of [{ Ports }, { Ports, Port: 8080 }]) cluster.call('Catalog.Register', registration(again))
  assert.equal(stored(), first)

  const added = [...Ports, port('admin', 1)]
  cluster.call('Catalog.Register', registration({ Ports: added }))
  assert.deepEqual(stored().Ports, added)
  cluster.call('Catalog.Register', registration({ Ports: [], Port: 80 }))
  assert.equal('Ports' in stored(), false)
})

test('only requests that store named ports need every server to support them', () => {
  const use = { feature: 'service-ports' }
  assert.deepEqual(requestUse('Catalog.Register', registration({ Ports })), use)
  assert.equal(requestUse('Catalog.Register', registration({ Port: 80 })), undefined)
  const uses = (['set', 'cas', 'get', 'delete'] as const).map((verb) =>
    requestUse('Txn.Apply', { Ops: [op('set', web({})), op(verb, web({ Ports }))] }),
  )
  assert.deepEqual(uses, [use, use, undefined, undefined])
})
