import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { NO_PROXY, type NodeService } from '../catalog/catalog.ts'
import { expandSidecar } from './sidecar.ts'

const PORTS = { min: 21000, max: 21002 }
const EMPTY: NodeService = {
  Kind: '',
  ID: '',
  Service: '',
  Tags: null,
  Address: '',
  TaggedAddresses: null,
  Meta: null,
  Port: 0,
  Weights: null,
  EnableTagOverride: false,
  Proxy: NO_PROXY,
  Connect: { Native: false, SidecarService: null },
  LocallyRegisteredAsSidecar: false,
  CreateIndex: 0,
  ModifyIndex: 0,
}
const WEB: NodeService = {
  ...EMPTY,
  ID: 'web1',
  Service: 'web',
  Port: 80,
  Address: '::1',
  Tags: ['a'],
  Meta: { k: 'v' },
}
const EMPTY_SIDECAR = { service: EMPTY, checks: [] }

suite('expandSidecar', () => {
  test('inherits fields from the parent service and adds default checks', () => {
    const result = expandSidecar(WEB, EMPTY_SIDECAR, [], PORTS)
    assert.ok(typeof result !== 'string')
    const { Kind, ID, Service, Tags, Meta, Address, Port, Proxy: proxy } = result.service
    assert.deepEqual(
      { Kind, ID, Service, Tags, Meta, Address, Port },
      {
        Kind: 'connect-proxy',
        ID: 'web1-sidecar-proxy',
        Service: 'web-sidecar-proxy',
        Tags: ['a'],
        Meta: { k: 'v' },
        Address: '::1',
        Port: 21000,
      },
    )
    assert.deepEqual(
      [proxy.DestinationServiceName, proxy.DestinationServiceID, proxy.LocalServiceAddress, proxy.LocalServicePort],
      ['web', 'web1', '127.0.0.1', 80],
    )
    assert.deepEqual(
      result.checks.map(({ check, run }) => [check.Name, run.TCP, run.AliasService]),
      [
        ['Connect Sidecar Listening', '[::1]:21000', ''],
        ['Connect Sidecar Aliasing web1', '', 'web1'],
      ],
    )
  })

  test('forwards to the socket or port of the service, and is checked where it listens', () => {
    const cases: [Partial<NodeService>, Partial<NodeService['Proxy']>, target: string, check: string][] = [
      [{ Port: 80 }, {}, '127.0.0.1:80', '127.0.0.1'],
      [{ Port: 80, Address: '10.0.0.5' }, {}, '127.0.0.1:80', '10.0.0.5'],
      [{ Port: 80 }, { LocalServiceAddress: '10.0.0.6' }, '10.0.0.6:80', '10.0.0.6'],
      [{ Port: 80, Address: '10.0.0.5' }, { LocalServiceAddress: '10.0.0.6' }, '10.0.0.6:80', '10.0.0.5'],
      [{ SocketPath: '/a' }, {}, '/a:0', '127.0.0.1'],
      [{ SocketPath: '/a' }, { LocalServiceSocketPath: '/b' }, '/b:0', '127.0.0.1'],
      [{ Port: 80 }, { LocalServiceSocketPath: '/b' }, '/b:0', '127.0.0.1'],
      [{ SocketPath: '/a' }, { LocalServiceAddress: '10.0.0.6', LocalServicePort: 81 }, '10.0.0.6:81', '10.0.0.6'],
    ]
    for (const [fields, proxy, target, check] of cases) {
      const definition = { service: { ...EMPTY, Proxy: { ...NO_PROXY, ...proxy } }, checks: [] }
      const result = expandSidecar({ ...EMPTY, ID: 'a', Service: 'a', ...fields }, definition, [], PORTS)
      assert.ok(typeof result !== 'string')
      const { LocalServiceSocketPath = '', LocalServiceAddress, LocalServicePort } = result.service.Proxy
      assert.deepEqual(
        [`${LocalServiceSocketPath}${LocalServiceAddress}:${LocalServicePort}`, result.checks[0]!.run.TCP],
        [target, `${check}:21000`],
      )
    }
  })

  test('assigns the lowest free port, keeps an existing one, and fails when none is left', () => {
    const at = (ID: string, Port: number) => ({ ...EMPTY, ID, Port })
    const port = (others: NodeService[], range = PORTS) => {
      const result = expandSidecar(WEB, EMPTY_SIDECAR, others, range)
      return typeof result === 'string' ? result : result.service.Port
    }
    assert.equal(port([at('x', 21000), at('y', 80)]), 21001)
    assert.equal(port([at('x', 21000), at('web1-sidecar-proxy', 21002)]), 21002)
    const all = [21000, 21001, 21002].map((one) => at(`s${one}`, one))
    assert.equal(port(all), 'no port provided for sidecar_service and none left in the configured range [21000, 21002]')
    const off = { min: -1, max: -1 }
    assert.equal(port([], off), 'no port provided for sidecar_service and auto-assignment disabled in config')
  })
})
