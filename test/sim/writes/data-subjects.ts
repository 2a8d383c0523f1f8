/** Keys, sessions, the catalog, leases and prepared queries. */
import { type ListedDrain, NO_DRAIN_ORDER } from '../../../src/model/catalog/drain.ts'
import { NO_DEFINITION } from '../../../src/model/catalog/health.ts'
import { NO_QUERY } from '../../../src/model/catalog/prepared-query.ts'
import { SHARED_NODE_DEFAULT } from '../../../src/model/catalog/shared-node.ts'
import { NO_TXN_OP } from '../../../src/model/txn.ts'
import { aCheck, anEntry, aRegistration, aService, aSession } from '../../support/cluster.ts'
import { call } from './history.ts'
import type { Choices, Subject } from './subject.ts'

const STATUSES = ['passing', 'warning', 'critical'] as const
/** No lease expires within a run. */
const LEASE = { ...NO_DEFINITION, TTL: 3600e9 }

const entry = (Key: string, value: unknown, fields = {}) =>
  anEntry({ Key, Value: Buffer.from(String(value)), ...fields })
const put = (Key: string) => (c: Choices) => call('KVS.Apply', { Op: 'set', DirEnt: entry(Key, c.serial()) })
const remove = (Key: string) => () => call('KVS.Apply', { Op: 'delete', DirEnt: anEntry({ Key }) })
const addNode = (Node: string) => () => call('Catalog.Register', aRegistration({ Node }))
const instancesOf = (ServiceName: string) => call('Health.ServiceNodes', { ServiceName })

const keys: Subject = {
  reads: [call('KVS.List', { Key: 'keys/' })],
  writes: [
    put('keys/a'),
    remove('keys/a'),
    (c) => {
      const [read, value] = [c.earlier('KVS.List'), c.serial()]
      return call('KVS.Apply', (replyOf) => {
        const ModifyIndex = replyOf(read).Entries?.find(({ Key }) => Key === 'keys/a')?.ModifyIndex ?? 0
        return { Op: 'cas', DirEnt: entry('keys/a', value, { ModifyIndex }) }
      })
    },
    (c) =>
      call('Txn.Apply', {
        Ops: [
          { ...NO_TXN_OP, KV: { Verb: c.pick(['get', 'check-not-exists']), DirEnt: anEntry({ Key: 'keys/a' }) } },
          { ...NO_TXN_OP, KV: { Verb: 'set', DirEnt: entry('keys/b', c.serial()) } },
        ],
      }),
  ],
}

const retain = (Op: 'set' | 'delete', Prefix: string, Versions: number) =>
  call('KVS.RetentionApply', { Op, Rule: { Prefix, Versions, AgeMs: 0, Bytes: 0 } })

const versions: Subject = {
  setUp: [() => retain('set', 'versions/', 1000), put('versions/a')],
  reads: [
    call('KVS.Get', { Key: 'versions/a' }),
    call('KVS.History', { Key: 'versions/a', Before: 0, Limit: 0 }, (reply) => reply.Versions?.map((v) => v.Value)),
  ],
  writes: [
    put('versions/a'),
    () => call('KVS.Purge', { Key: 'versions/a', Recurse: false }),
    (c) => {
      const read = c.earlier('KVS.Get')
      const request = { Key: 'versions/a', ByTime: false, Recurse: false, DryRun: false }
      return call(
        'KVS.Restore',
        (replyOf) => ({ ...request, At: replyOf(read).Entries![0]!.ModifyIndex }),
        ({ Updated, Gone }) => ({ Updated, isGone: Gone !== null }),
      )
    },
  ],
}

const replicatedPrefixes: Subject = {
  reads: [call('KVReplication.List', {}, ({ Replications }) => Replications.map(({ Prefix }) => Prefix))],
  writes: [
    (c) => call('KVReplication.Apply', { Op: c.pick(['set', 'delete']), Prefix: c.pick(['shared/', 'shared/a/']) }),
  ],
}

const retention: Subject = {
  reads: [
    call('KVS.RetentionList', {}, ({ Rules }) =>
      Rules?.filter(({ Prefix }) => Prefix.startsWith('rules/')).map(({ Prefix, Versions }) => ({ Prefix, Versions })),
    ),
  ],
  writes: [(c) => retain(c.pick(['set', 'delete']), c.pick(['rules/a', 'rules/b']), c.pick([5, 6]))],
}

const created = (c: Choices) => c.earlier('Session.Apply', ({ reply }) => reply)
const createSession = (c: Choices) => {
  const Session = aSession({ Name: `s${c.serial()}`, Node: 'locks', TTL: '1h', LockDelay: 0, NodeChecks: [] })
  return call('Session.Apply', { Op: 'create', Session })
}

const sessions: Subject = {
  setUp: [addNode('locks'), createSession],
  reads: [call('Session.NodeSessions', { Node: 'locks' }), call('KVS.Get', { Key: 'lock' })],
  writes: [
    createSession,
    (c) => {
      const session = created(c)
      return call('Session.Apply', (replyOf) => ({ Op: 'destroy', Session: aSession({ ID: replyOf(session) }) }))
    },
    (c) => {
      const session = created(c)
      return call('Session.Renew', (replyOf) => ({ SessionID: replyOf(session) }))
    },
    (c) => {
      const [session, Op] = [created(c), c.pick(['lock', 'lock', 'unlock'] as const)]
      return call('KVS.Apply', (replyOf) => ({ Op, DirEnt: entry('lock', session.id, { Session: replyOf(session) }) }))
    },
  ],
}

const catalog: Subject = {
  reads: [
    instancesOf('web'),
    call('Catalog.NodeServiceList', { Node: 'web' }),
    call('Health.NodeChecks', { Node: 'web' }),
  ],
  writes: [
    (c) => {
      const Service = aService({ ID: 'web', Service: 'web', Port: c.pick([80, 81]), Tags: [c.pick(['a', 'b'])] })
      return call(
        'Catalog.Register',
        aRegistration({ Node: 'web', Address: c.pick(['10.0.0.1', '10.0.0.2']), Service }),
      )
    },
    (c) => {
      const Check = aCheck({ Node: 'web', CheckID: 'web', Name: 'web', ServiceID: 'web', Status: c.pick(STATUSES) })
      return c.pick([
        call('Catalog.Register', aRegistration({ Node: 'web', SkipNodeUpdate: true, Check })),
        call('Txn.Apply', { Ops: [{ ...NO_TXN_OP, Check: { Verb: 'set', Check } }] }),
      ])
    },
    (c) => call('Catalog.Deregister', { Node: 'web', ...c.pick([{}, { ServiceID: 'web' }, { CheckID: 'web' }]) }),
  ],
}

const AGENT_NODE = { Node: 'agent', ID: '00000000-0000-4000-8000-0000000000aa' }
const registerCheck = () =>
  call('Catalog.Register', aRegistration({ ...AGENT_NODE, Check: aCheck({ CheckID: 'disk', Name: 'disk' }) }))
const updateCheck = (c: Choices) => {
  const result = { CheckID: 'disk', ServiceID: '', Status: c.pick(STATUSES), Output: '' }
  return call('Catalog.UpdateCheck', { Node: AGENT_NODE.Node, NodeID: AGENT_NODE.ID, ...result })
}

const checkUpdates: Subject = {
  setUp: [registerCheck],
  reads: [call('Health.NodeChecks', { Node: AGENT_NODE.Node })],
  writes: [
    updateCheck,
    updateCheck,
    registerCheck,
    () => call('Catalog.Deregister', { Node: AGENT_NODE.Node, CheckID: 'disk' }),
  ],
}

const renew = (Node: string, CheckID: string) => (c: Choices) =>
  call('Agentless.Renew', { Node, CheckID, Status: c.pick(STATUSES), Output: '' })
const registerLease = (Node: string) => () => {
  const Check = aCheck({ Node, CheckID: 'lease', Name: 'lease', Status: 'passing', Definition: LEASE })
  return call('Catalog.Register', aRegistration({ Node, Check }))
}

const leases: Subject = {
  setUp: [registerLease('task')],
  reads: [call('Health.NodeChecks', { Node: 'task' })],
  writes: [
    renew('task', 'lease'),
    renew('task', 'lease'),
    registerLease('task'),
    () => call('Catalog.Deregister', { Node: 'task', CheckID: 'lease' }),
  ],
}

const heartbeats: Subject = {
  hasQuietAgent: true,
  setUp: [registerLease('worker')],
  reads: [call('Health.NodeChecks', { Node: 'worker' })],
  writes: [renew('worker', 'lease')],
}

const Node = SHARED_NODE_DEFAULT
const sharedCheck = (CheckID: string) => aCheck({ CheckID, Name: CheckID, ServiceID: 'shop', Definition: LEASE })
const registerShared = (c: Choices) => {
  const Service = aService({ ID: 'shop', Service: 'shop', Address: '10.0.0.3', Tags: [c.pick(['a', 'b'])] })
  const ReplaceChecks = c.pick([true, false])
  return call('Agentless.RegisterService', { Node, Service, Checks: [sharedCheck('first')], ReplaceChecks })
}

const agentApi: Subject = {
  setUp: [registerShared],
  reads: [instancesOf('shop')],
  writes: [
    registerShared,
    registerShared,
    renew(Node, 'first'),
    (c) => renew(Node, c.pick(['first', 'second']))(c),
    (c) => call('Agentless.RegisterCheck', { Node, Check: sharedCheck(c.pick(['first', 'second'])) }),
    (c) =>
      call('Agentless.Maintenance', {
        Node,
        ServiceID: 'shop',
        Enable: c.pick([true, false]),
        Reason: `${c.serial()}`,
      }),
    (c) => {
      const target = c.pick([
        { ServiceID: 'shop', CheckID: '' },
        { ServiceID: '', CheckID: 'second' },
      ])
      return call('Agentless.Deregister', { Node, ...target })
    },
  ],
}

const DRAINED = ['drained-a', 'drained-b']
const addDrainable = (Node: string) => () =>
  call('Catalog.Register', aRegistration({ Node, Service: aService({ Service: 'drainable' }) }))
const withoutTimes = ({ Drains }: { Drains: ListedDrain[] }) => Drains.map(({ Node, Reason }) => ({ Node, Reason }))
/** The drains of one target are listed in the order of their random IDs. */
const byReason = (a: ListedDrain, b: ListedDrain) => a.Reason.localeCompare(b.Reason)

const drains: Subject = {
  setUp: DRAINED.map(addDrainable),
  reads: [call('Drain.List', { Node: '', ServiceName: 'drainable' }, withoutTimes)],
  writes: [
    (c) => {
      const order = { ...NO_DRAIN_ORDER, Node: c.pick(DRAINED), ServiceName: 'drainable', Reason: `${c.serial()}` }
      return call('Drain.Start', order, withoutTimes)
    },
    (c) => {
      const read = c.earlier('Drain.List')
      return call('Drain.Stop', (replyOf) => ({ ID: replyOf(read).Drains.toSorted(byReason)[0]?.ID ?? 'none' }))
    },
  ],
}

const failovers: Subject = {
  reads: [call('Failover.List', {})],
  writes: [
    (c) =>
      call('Failover.Set', {
        Service: c.pick(['a', 'b']),
        Datacenters: ['dc1'],
        Nearest: false,
        Tags: [c.pick(['x', 'y'])],
      }),
    (c) => call('Failover.Delete', { Service: c.pick(['a', 'b']) }),
  ],
}

const query = (c: Choices) => {
  const Service = { ...NO_QUERY.Service, Service: `service-${c.serial()}` }
  return { ...NO_QUERY, Name: c.pick(['a', 'b', 'c']), Service }
}
const createQuery = (c: Choices) => call('PreparedQuery.Apply', { Op: 'create', Query: query(c) })

const queries: Subject = {
  setUp: [createQuery],
  reads: [call('PreparedQuery.List', {})],
  writes: [
    createQuery,
    ...(['update', 'delete'] as const).map((Op) => (c: Choices) => {
      const [known, Query] = [c.earlier('PreparedQuery.Apply'), query(c)]
      return call('PreparedQuery.Apply', (replyOf) => ({ Op, Query: { ...Query, ID: replyOf(known) } }))
    }),
  ],
}

export const DATA_SUBJECTS = {
  keys,
  versions,
  retention,
  sessions,
  catalog,
  checkUpdates,
  leases,
  heartbeats,
  agentApi,
  drains,
  replicatedPrefixes,
  failovers,
  queries,
}
