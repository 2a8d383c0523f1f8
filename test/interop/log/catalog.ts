/** Generates random Register, Deregister and coordinate commands with nodes, services of all kinds and checks. */
import {
  type ConnectProxyConfig,
  NO_CONNECT,
  NO_PROXY,
  NO_SERVICE,
  type Node,
  type NodeService,
  type ServiceKind,
} from '../../../src/model/catalog/catalog.ts'
import { type HealthCheck, NO_CHECK, NO_DEFINITION } from '../../../src/model/catalog/health.ts'
import type { Command } from '../../../src/model/command.ts'
import type { Imported } from '../../../src/model/query.ts'
import { CHECKS, type CommandGenerator, GATEWAYS, NODE_IDS, NODES, PEERS, SERVICES } from './fixture.ts'

const GATEWAY_KINDS = ['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'] as const

export function node(gen: CommandGenerator, Node = gen.one(NODES)): Node {
  return {
    ID: gen.mostly('', NODE_IDS, 0.5),
    Node,
    Address: gen.mostly('10.0.0.1', ['10.0.0.2', ''], 0.8),
    Datacenter: 'dc1',
    TaggedAddresses: gen.map(() => ({ lan: '10.0.0.1' }), 0.3),
    Meta: gen.map(() => ({ rack: gen.one(['a', 'b']) }), 0.3),
    ...gen.newerFields({ Locality: { Region: 'r', Zone: gen.one(['a', 'b']) } }, 0.1),
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

function proxy(gen: CommandGenerator): ConnectProxyConfig {
  return {
    ...NO_PROXY,
    DestinationServiceName: gen.one(SERVICES),
    DestinationServiceID: gen.mostly('', SERVICES, 0.7),
    Config: gen.map(() => ({ protocol: 'http', n: 1.5 }), 0.3),
    Upstreams: gen.maybe(
      () =>
        gen.some(SERVICES).map((DestinationName) => ({
          DestinationType: gen.one(['service', 'prepared_query', '']),
          DestinationNamespace: '',
          DestinationName,
          Datacenter: gen.mostly('', ['dc1', 'dc2']),
          LocalBindAddress: '',
          LocalBindPort: 9000 + gen.int(3),
          Config: gen.maybe(() => ({ protocol: 'tcp' }), 0.2),
          MeshGateway: { Mode: '' },
          IngressHosts: null,
        })),
      0.4,
    ),
    ...gen.newerFields({ Mode: gen.one(['transparent', 'direct']) }, 0.2),
  }
}

export function service(gen: CommandGenerator): NodeService {
  const Kind: ServiceKind = gen.chance(0.5) ? '' : gen.mostly<ServiceKind>('connect-proxy', GATEWAY_KINDS, 0.6)
  const isGateway = (GATEWAY_KINDS as readonly string[]).includes(Kind)
  const own = isGateway ? gen.one(GATEWAYS) : gen.one(SERVICES)
  const Service = Kind === 'connect-proxy' ? `${own}-sidecar-proxy` : own
  return {
    ...NO_SERVICE,
    Kind,
    ID: gen.mostly(Service, [`${Service}-2`, 'x1'], 0.7),
    Service,
    Tags: gen.maybe(() => gen.some(['a', 'b'])),
    Address: gen.mostly('', ['10.0.0.9']),
    TaggedAddresses: gen.map(() => ({ lan: { Address: '10.0.0.9', Port: 80 } }), 0.2),
    Meta: gen.map(() => ({ version: gen.one(['1', '2']) }), 0.3),
    Port: gen.mostly(80, [0, 81]),
    Weights: gen.maybe(() => ({ Passing: gen.one([0, 1, 5]), Warning: gen.one([0, 1]) })),
    EnableTagOverride: gen.chance(0.1),
    Proxy: Kind === 'connect-proxy' ? proxy(gen) : NO_PROXY,
    Connect: Kind === '' && gen.chance(0.25) ? { Native: true, SidecarService: null } : NO_CONNECT,
    ...gen.newerFields({ SocketPath: '/run/x' }, 0.05),
  }
}

/** @param of the check's service, if known */
export function check(gen: CommandGenerator, Node: string, of?: NodeService): HealthCheck {
  const ofService = of !== undefined || gen.chance(0.3)
  return {
    ...NO_CHECK,
    Node,
    CheckID: ofService && gen.chance(0.7) ? `service:${of?.ID ?? gen.one(SERVICES)}` : gen.one(CHECKS),
    Name: 'check',
    Status: gen.mostly('passing', ['critical', 'warning', ''], 0.6),
    Notes: gen.mostly('', ['n']),
    Output: gen.mostly('', ['1', '2'], 0.6),
    ServiceID: ofService ? (of?.ID ?? gen.one(SERVICES)) : '',
    ServiceName: gen.mostly('', SERVICES),
    // A change of only `Type` is an update on Consul 1.8, but not on later versions.
    Type: gen.level === '1.8.7' ? '' : gen.mostly('', ['ttl']),
    Definition: gen.chance(0.2) ? { ...NO_DEFINITION, HTTP: 'http://x', Interval: 10e9 } : NO_DEFINITION,
  }
}

export function register(gen: CommandGenerator): Command {
  const { Node, Meta: NodeMeta, ...rest } = node(gen)
  const Service = gen.maybe(() => service(gen), 0.7)
  gen.write('node', Node)
  if (Service !== null) gen.write('service', Node, Service.ID)
  const one = () => check(gen, Node, Service !== null && gen.chance(0.7) ? Service : undefined)
  return {
    type: 'Register',
    body: {
      ...rest,
      ...peer(gen),
      Node,
      NodeMeta,
      Service,
      Check: gen.maybe(one, 0.2),
      Checks: gen.maybe(() => Array.from({ length: gen.int(3) }, one), 0.4),
      SkipNodeUpdate: gen.chance(0.3),
    },
  }
}

export function deregister(gen: CommandGenerator): Command {
  const Node = gen.one(NODES)
  const what = gen.int(6)
  const services = [...SERVICES, ...SERVICES.map((name) => `${name}-sidecar-proxy`), ...GATEWAYS, 'x1', 'web-2']
  const ServiceID = what < 3 ? gen.one(services) : ''
  const CheckID = what === 3 || what === 4 ? gen.one([...CHECKS, 'service:web', 'service:api']) : ''
  return { type: 'Deregister', body: { Datacenter: 'dc1', Node, ServiceID, CheckID, ...peer(gen) } }
}

/** Occasionally returns a peer name. */
export function peer(gen: CommandGenerator): Imported {
  return gen.newerFields({ PeerName: gen.one(PEERS) }, 0.2) ?? {}
}

export function coordinates(gen: CommandGenerator): Command {
  const body = gen.some([...NODES, 'nobody'], 0.5).map((Node) => ({
    Node,
    Segment: gen.mostly('', ['alpha'], 0.9),
    Coord: { Vec: [gen.int(3) / 4, 0], Error: 1.5, Adjustment: 0, Height: 1e-5 },
  }))
  return { type: 'CoordinateBatchUpdate', body }
}
