/** The state for least-permissions.test.ts. Each row has a name of its own, so that no check stands in for another. */
import { aCheck, anEntry, aService, aSession, makeCluster } from '../../../../test/support/cluster.ts'
import type { AclPolicy, AclRole, AclToken } from '../../../model/acl/acl.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { NO_DRAIN_ORDER } from '../../../model/catalog/drain.ts'
import { type HealthCheck, NO_DEFINITION } from '../../../model/catalog/health.ts'
import { NO_QUERY, type PreparedQuery } from '../../../model/catalog/prepared-query.ts'
import { SHARED_NODE_DEFAULT } from '../../../model/catalog/shared-node.ts'
import { SNAPSHOT_LOCK_KEY } from '../../../model/cluster/backup.ts'
import { type ConfigEntry, completeEntry } from '../../../model/config-entries/config-entry.ts'
import { type Intention, NO_INTENTION } from '../../../model/mesh/intention.ts'
import { NO_PROXY } from '../../../model/mesh/proxy.ts'
import { ZERO_TIME } from '../../../model/time.ts'
import { declareCommand } from '../../store/sites/declarations.ts'
import { samplePeeringRows } from '../../store/testing/peering-samples.ts'
import type { MethodTable } from '../table.ts'

export const NODE_ID = '5e0ff3d2-0000-4111-8222-333344445555'
export const PEER = 'West'
export const SHARED = SHARED_NODE_DEFAULT
export const RETENTION = { Prefix: '', Versions: 10, AgeMs: 0, Bytes: 0 }

export const service = (Service: string, fields: Partial<NodeService> = {}) =>
  aService({ ID: Service, Service, Address: '10.0.1.1', Port: 1, ...fields })
export const sidecar = (DestinationServiceName: string, proxy: Partial<NodeService['Proxy']> = {}) =>
  service(`${DestinationServiceName}-proxy`, {
    Kind: 'connect-proxy',
    Proxy: { ...NO_PROXY, DestinationServiceName, ...proxy },
  })
export const check = (CheckID: string, fields: Partial<HealthCheck> = {}) =>
  aCheck({ CheckID, Name: CheckID, Status: 'warning', ...fields })
export const lease = (CheckID: string, ServiceID: string) =>
  check(CheckID, { ServiceID, Status: 'passing', Definition: { ...NO_DEFINITION, TTL: 1e10 } })
export const entry = (Kind: ConfigEntry['Kind'], Name: string, fields: object = {}) =>
  completeEntry({ Kind, Name, ...fields } as never) as ConfigEntry
export const intention = (SourceName: string, DestinationName: string, ID = ''): Intention => ({
  ...NO_INTENTION,
  ID,
  SourceName,
  DestinationName,
  Action: 'allow',
})
export const query = (Name: string, fields: Partial<PreparedQuery> = {}): PreparedQuery => ({
  ...NO_QUERY,
  Name,
  Service: { ...NO_QUERY.Service, Service: 'web' },
  ...fields,
})
export const drain = (fields: Partial<typeof NO_DRAIN_ORDER>) => ({ ...NO_DRAIN_ORDER, Reason: 'repair', ...fields })

const BACKUP_RECORD = { Writer: 'w', IntervalMs: 1, Since: 1, LastAttempt: 1, RetryAt: 1, Failures: 0 }
const ENTRIES = [
  entry('service-defaults', 'web'),
  entry('service-defaults', 'external', { Destination: { Addresses: ['example.com'], Port: 443 } }),
  entry('service-intentions', 'web', { Sources: [{ Name: 'client', Action: 'allow' }] }),
  entry('service-intentions', 'external', { Sources: [{ Name: 'client', Action: 'allow' }] }),
  // It spells the service in another case than the instance does.
  entry('terminating-gateway', 'gate', { Services: [{ Name: 'DB' }, { Name: 'external' }] }),
  entry('ingress-gateway', 'ingress', { Listeners: [{ Port: 1, Protocol: 'tcp', Services: [{ Name: 'web' }] }] }),
  entry('exported-services', 'default', { Services: [{ Name: 'web', Consumers: [{ Peer: PEER }] }] }),
  entry('jwt-provider', 'issuer'),
]

export type Ids = ReturnType<typeof permissionFixture>['ids']

export function permissionFixture(methods?: Partial<MethodTable>) {
  const cluster = makeCluster({ applied: 9, methods })
  const { call, apply } = cluster
  const Peering = { ...samplePeeringRows().peerings[0]!, DeletedAt: null, State: 0 }
  apply({ type: 'PeeringWrite', body: { Peering, SecretsRequest: null } })
  for (const Entry of ENTRIES) apply({ type: 'ConfigEntry', body: { Op: 'upsert', Entry } })

  const alpha = { Node: 'alpha', ID: NODE_ID, Address: '10.0.0.1', NodeMeta: { rack: 'r1' } }
  const beta = { Node: 'beta', Address: '10.0.0.2' }
  const web = service('web', { Tags: ['v1'] })
  call('Catalog.Register', { ...alpha, Service: web, Checks: [check('disk'), check('ping', { ServiceID: 'web' })] })
  call('Catalog.Register', { ...alpha, Service: sidecar('web') })
  call('Catalog.Register', { ...beta, Service: service('db') })
  call('Catalog.Register', { ...beta, Service: service('gate', { Kind: 'terminating-gateway' }) })
  call('Catalog.Register', { ...beta, Service: service('ingress', { Kind: 'ingress-gateway' }) })
  const far = { Node: 'far', Address: '10.9.0.1', PeerName: PEER }
  const Checks = [check('probe', { Node: 'far', ServiceID: 'billing', PeerName: PEER })]
  apply({ type: 'Register', body: { ...far, Service: service('billing', { PeerName: PEER }), Checks } })
  const onShared = { Node: SHARED, ReplaceChecks: false }
  call('Agentless.RegisterService', { ...onShared, Service: service('job'), Checks: [lease('alive', 'job')] })
  call('Agentless.RegisterService', { ...onShared, Service: service('task'), Checks: [] })
  // It has the ID that the other service's maintenance would take.
  const squatter = check('_service_maintenance:task', { Node: SHARED, ServiceID: 'job' })
  apply({ type: 'Register', body: { Node: SHARED, Address: '', SkipNodeUpdate: true, Checks: [squatter] } })
  const Coord = { Vec: [0], Error: 1, Adjustment: 0, Height: 0 }
  apply({ type: 'CoordinateBatchUpdate', body: [{ Node: 'alpha', Segment: '', Coord }] })
  const { Nodes: MeshGateways } = call('Health.ServiceNodes', { ServiceName: 'db' })
  const indexes = { PrimaryModifyIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
  const State = { Datacenter: 'dc1', MeshGateways, UpdatedAt: ZERO_TIME, ...indexes }
  call('FederationState.Apply', { Op: 'upsert', State })

  apply(declareCommand('dc1', 'prefix', 'copied/', { Prefix: 'copied/', ID: 'declared', Secret: 'secret' }))
  call('Failover.Set', { Service: 'web', Datacenters: [], Nearest: true, Tags: [] })
  call('KVS.RetentionApply', { Op: 'set', Rule: RETENTION })
  for (const Key of ['app/kept', 'app/gone']) call('KVS.Apply', { Op: 'set', DirEnt: anEntry({ Key }) })
  call('KVS.Apply', { Op: 'delete', DirEnt: anEntry({ Key: 'app/gone' }) })
  const Value = Buffer.from(JSON.stringify({ ...BACKUP_RECORD, LastSuccess: null, LastFailure: null }))
  call('KVS.Apply', { Op: 'set', DirEnt: anEntry({ Key: SNAPSHOT_LOCK_KEY, Value }) })

  const unset = { AccessorID: '', SecretID: '', Description: '', AuthMethod: '', Type: '', Rules: '', ExpirationTTL: 0 }
  const token = call('ACL.TokenSet', { ACLToken: { ...unset, ExpirationTime: null } as AclToken })
  const start = (order: object) =>
    call('Drain.Start', drain({ ...order, Force: true }), { allowed: () => true, all: true, accessor: 'drainer' })
  const Session = call('Session.Apply', { Op: 'create', Session: aSession({ Node: 'alpha', NodeChecks: [] }) })
  const ids = {
    token: token.AccessorID,
    policy: call('ACL.PolicySet', { Policy: { ID: '', Name: 'readers', Description: '', Rules: '' } as AclPolicy }).ID,
    role: call('ACL.RoleSet', { Role: { ID: '', Name: 'admins', Description: '' } as AclRole }).ID,
    session: Session,
    intention: call('Intention.Apply', { Op: 'create', Intention: intention('client', 'db') }),
    query: call('PreparedQuery.Apply', { Op: 'create', Query: query('lookup', { Token: NODE_ID }) }),
    unnamedQuery: call('PreparedQuery.Apply', { Op: 'create', Query: query('', { Session, Token: NODE_ID }) }),
    openQuery: call('PreparedQuery.Apply', { Op: 'create', Query: query('', { Session }) }),
    // Their targets are absent, so that other reads still find healthy instances.
    nodeDrain: start({ Node: 'absent' }).Drains[0]!.ID,
    serviceDrain: start({ Node: 'beta', ServiceName: 'cache', ServiceID: 'cache' }).Drains[0]!.ID,
    applied: cluster.store.applied,
  }
  return { cluster, ids }
}
