/** Commands by chance that register and deregister: nodes, services of all kinds, checks. And coordinates. */
import {
  type ConnectProxyConfig,
  NO_CONNECT,
  NO_PROXY,
  NO_SERVICE,
  type Node,
  type NodeService,
  type ServiceKind,
} from '../../../src/model/catalog.ts'
import type { Command } from '../../../src/model/command.ts'
import { type HealthCheck, NO_CHECK, NO_DEFINITION } from '../../../src/model/health.ts'
import type { Imported } from '../../../src/model/query.ts'
import { CHECKS, GATEWAYS, NODE_IDS, NODES, PEERS, SERVICES, type World } from './fixture.ts'

const GATEWAY_KINDS = ['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'] as const

export function node(world: World, Node = world.one(NODES)): Node {
  return {
    ID: world.mostly('', NODE_IDS, 0.5),
    Node,
    Address: world.mostly('10.0.0.1', ['10.0.0.2', ''], 0.8),
    Datacenter: 'dc1',
    TaggedAddresses: world.map(() => ({ lan: '10.0.0.1' }), 0.3),
    Meta: world.map(() => ({ rack: world.one(['a', 'b']) }), 0.3),
    ...world.later({ Locality: { Region: 'r', Zone: world.one(['a', 'b']) } }, 0.1),
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

function proxy(world: World): ConnectProxyConfig {
  return {
    ...NO_PROXY,
    DestinationServiceName: world.one(SERVICES),
    DestinationServiceID: world.mostly('', SERVICES, 0.7),
    Config: world.map(() => ({ protocol: 'http', n: 1.5 }), 0.3),
    Upstreams: world.maybe(
      () =>
        world.some(SERVICES).map((DestinationName) => ({
          DestinationType: world.one(['service', 'prepared_query', '']),
          DestinationNamespace: '',
          DestinationName,
          Datacenter: world.mostly('', ['dc1', 'dc2']),
          LocalBindAddress: '',
          LocalBindPort: 9000 + world.int(3),
          Config: world.maybe(() => ({ protocol: 'tcp' }), 0.2),
          MeshGateway: { Mode: '' },
          IngressHosts: null,
        })),
      0.4,
    ),
    ...world.later({ Mode: world.one(['transparent', 'direct']) }, 0.2),
  }
}

export function service(world: World): NodeService {
  const Kind: ServiceKind = world.chance(0.5) ? '' : world.mostly<ServiceKind>('connect-proxy', GATEWAY_KINDS, 0.6)
  const isGateway = (GATEWAY_KINDS as readonly string[]).includes(Kind)
  const own = isGateway ? world.one(GATEWAYS) : world.one(SERVICES)
  const Service = Kind === 'connect-proxy' ? `${own}-sidecar-proxy` : own
  return {
    ...NO_SERVICE,
    Kind,
    ID: world.mostly(Service, [`${Service}-2`, 'x1'], 0.7),
    Service,
    Tags: world.maybe(() => world.some(['a', 'b'])),
    Address: world.mostly('', ['10.0.0.9']),
    TaggedAddresses: world.map(() => ({ lan: { Address: '10.0.0.9', Port: 80 } }), 0.2),
    Meta: world.map(() => ({ version: world.one(['1', '2']) }), 0.3),
    Port: world.mostly(80, [0, 81]),
    Weights: world.maybe(() => ({ Passing: world.one([0, 1, 5]), Warning: world.one([0, 1]) })),
    EnableTagOverride: world.chance(0.1),
    Proxy: Kind === 'connect-proxy' ? proxy(world) : NO_PROXY,
    Connect: Kind === '' && world.chance(0.25) ? { Native: true, SidecarService: null } : NO_CONNECT,
    ...world.later({ SocketPath: '/run/x' }, 0.05),
  }
}

/** @param of the service that it is for, if its name is known */
export function check(world: World, Node: string, of?: NodeService): HealthCheck {
  const ofService = of !== undefined || world.chance(0.3)
  return {
    ...NO_CHECK,
    Node,
    CheckID: ofService && world.chance(0.7) ? `service:${of?.ID ?? world.one(SERVICES)}` : world.one(CHECKS),
    Name: 'check',
    Status: world.mostly('passing', ['critical', 'warning', ''], 0.6),
    Notes: world.mostly('', ['n']),
    Output: world.mostly('', ['1', '2'], 0.6),
    ServiceID: ofService ? (of?.ID ?? world.one(SERVICES)) : '',
    ServiceName: world.mostly('', SERVICES),
    // Alone, it is no change to later servers, and one to those of 1.8.
    Type: world.level === '1.8.7' ? '' : world.mostly('', ['ttl']),
    Definition: world.chance(0.2) ? { ...NO_DEFINITION, HTTP: 'http://x', Interval: 10e9 } : NO_DEFINITION,
  }
}

export function register(world: World): Command {
  const { Node, Meta: NodeMeta, ...rest } = node(world)
  const Service = world.maybe(() => service(world), 0.7)
  world.write('node', Node)
  if (Service !== null) world.write('service', Node, Service.ID)
  const one = () => check(world, Node, Service !== null && world.chance(0.7) ? Service : undefined)
  return {
    type: 'Register',
    body: {
      ...rest,
      ...peer(world),
      Node,
      NodeMeta,
      Service,
      Check: world.maybe(one, 0.2),
      Checks: world.maybe(() => Array.from({ length: world.int(3) }, one), 0.4),
      SkipNodeUpdate: world.chance(0.3),
    },
  }
}

export function deregister(world: World): Command {
  const Node = world.one(NODES)
  const what = world.int(6)
  const services = [...SERVICES, ...SERVICES.map((name) => `${name}-sidecar-proxy`), ...GATEWAYS, 'x1', 'web-2']
  const ServiceID = what < 3 ? world.one(services) : ''
  const CheckID = what === 3 || what === 4 ? world.one([...CHECKS, 'service:web', 'service:api']) : ''
  return { type: 'Deregister', body: { Datacenter: 'dc1', Node, ServiceID, CheckID, ...peer(world) } }
}

/** Whose it is: seldom another cluster's. */
export function peer(world: World): Imported {
  return world.later({ PeerName: world.one(PEERS) }, 0.2) ?? {}
}

export function coordinates(world: World): Command {
  const body = world.some([...NODES, 'nobody'], 0.5).map((Node) => ({
    Node,
    Segment: world.mostly('', ['alpha'], 0.9),
    Coord: { Vec: [world.int(3) / 4, 0], Error: 1.5, Adjustment: 0, Height: 1e-5 },
  }))
  return { type: 'CoordinateBatchUpdate', body }
}
