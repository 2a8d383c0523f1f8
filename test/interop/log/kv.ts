/** Commands by chance for keys, sessions, prepared queries and transactions. */
import type { Command } from '../../../src/model/command.ts'
import type { DirEntry, KVOp } from '../../../src/model/kv.ts'
import { NO_QUERY, TEMPLATE_TYPE } from '../../../src/model/prepared-query.ts'
import { NO_SESSION } from '../../../src/model/session.ts'
import type { TxnKVVerb, TxnOp } from '../../../src/model/txn.ts'
import { check, node, service } from './catalog.ts'
import { CHECKS, NODES, QUERIES, SERVICES, SESSIONS, type World } from './fixture.ts'

/** Of templates; Consul's own syntax. */
const PLACES = ['name.full', 'match(1)', 'nope'].map((what) => `$\{${what}}`)
const KEYS = ['a', 'a/b', 'a/b/c', 'A', 'b/', 'b/é']
const VALUES = [null, new Uint8Array(), Uint8Array.of(1), Uint8Array.of(0, 255)]
const OPS: readonly KVOp[] = ['set', 'set', 'delete', 'delete-cas', 'delete-tree', 'cas', 'lock', 'lock', 'unlock']
const LOOKS: readonly TxnKVVerb[] = [
  ...['get', 'get-or-empty', 'get-tree', 'check-session', 'check-index', 'check-not-exists'],
] as TxnKVVerb[]

function entry(world: World, writes: boolean): DirEntry {
  const Key = world.one(KEYS)
  const ModifyIndex = world.seen('key', Key)
  if (writes) world.write('key', Key)
  return {
    LockIndex: 0,
    Key,
    Flags: world.mostly(0n, [1n, 2n ** 64n - 1n]),
    Value: world.one(VALUES),
    Session: world.mostly('', SESSIONS, 0.3),
    CreateIndex: 0,
    ModifyIndex,
  }
}

export function keyCommand(world: World): Command {
  return { type: 'KVS', body: { Datacenter: 'dc1', Op: world.one(OPS), DirEnt: entry(world, true) } }
}

export function reap(world: World): Command {
  return { type: 'Tombstone', body: { Datacenter: 'dc1', Op: 'reap', ReapIndex: world.int(world.index) } }
}

export function session(world: World): Command {
  const ID = world.one(SESSIONS)
  if (world.chance(0.3)) {
    return { type: 'Session', body: { Datacenter: 'dc1', Op: 'destroy', Session: { ...NO_SESSION, ID } } }
  }
  const Session = {
    ...NO_SESSION,
    ID,
    Name: world.mostly('', ['s']),
    Node: world.one(NODES),
    LockDelay: world.one([0, 15e9]),
    Behavior: world.one(['release', 'delete', '']),
    TTL: world.mostly('', ['10s']),
    NodeChecks: world.maybe(() => world.some(CHECKS, 0.3), 0.6),
    ServiceChecks: world.maybe(
      () => world.some(['service:web', 'service:api'], 0.3).map((ID) => ({ ID, Namespace: '' })),
      0.2,
    ),
    Checks: world.maybe(() => world.some(CHECKS, 0.3), 0.3),
  }
  return { type: 'Session', body: { Datacenter: 'dc1', Op: 'create', Session } }
}

export function query(world: World): Command {
  const ID = world.one(QUERIES)
  if (world.chance(0.25)) {
    return { type: 'PreparedQuery', body: { Datacenter: 'dc1', Op: 'delete', Query: { ...NO_QUERY, ID } } }
  }
  const template = world.chance(0.3)
  const Query = {
    ...NO_QUERY,
    ID,
    Name: world.one(['', 'q', 'Q', 'geo', QUERIES[0]!]),
    Session: world.mostly('', SESSIONS, 0.7),
    Token: world.mostly('', ['t']),
    Template: template
      ? { Type: TEMPLATE_TYPE, Regexp: world.one(['', '^(.*)$', '(']), RemoveEmptyTags: false }
      : NO_QUERY.Template,
    Service: {
      ...NO_QUERY.Service,
      Service: template ? world.one(['web', ...PLACES]) : world.one(SERVICES),
      Tags: world.maybe(() => world.some(['a', '!b']), 0.3),
      Failover: { NearestN: world.int(2), Datacenters: world.maybe(() => world.some(['dc1', 'dc2']), 0.3) },
    },
    DNS: { TTL: world.mostly('', ['10s']) },
  }
  return { type: 'PreparedQuery', body: { Datacenter: 'dc1', Op: world.one(['create', 'update']), Query } }
}

const NO_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }

function operation(world: World): TxnOp {
  const Verb = world.one(['get', 'set', 'set', 'cas', 'delete', 'delete-cas'] as const)
  const kind = world.int(10)
  if (kind < 5) {
    const looks = world.chance(0.3)
    return {
      ...NO_OP,
      KV: {
        Verb: looks
          ? world.one(world.level === '1.8.7' ? LOOKS.filter((verb) => verb !== 'get-or-empty') : LOOKS)
          : world.one(OPS),
        DirEnt: entry(world, !looks),
      },
    }
  }
  if (kind === 5) {
    const Node = node(world)
    return { ...NO_OP, Node: { Verb, Node: { ...Node, ModifyIndex: world.seen('node', Node.Node) } } }
  }
  if (kind < 8) {
    const Node = world.one(NODES)
    const Service = service(world)
    const op = { Verb, Node, Service: { ...Service, ModifyIndex: world.seen('service', Node, Service.ID) } }
    if (Verb === 'set' || Verb === 'cas') world.write('service', Node, Service.ID)
    return { ...NO_OP, Service: op }
  }
  if (kind === 8) {
    const Check = check(world, world.one(NODES))
    return {
      ...NO_OP,
      Check: { Verb, Check: { ...Check, ModifyIndex: world.seen('check', Check.Node, Check.CheckID) } },
    }
  }
  return { ...NO_OP, Session: { Verb: 'delete', Session: { ...NO_SESSION, ID: world.one(SESSIONS) } } }
}

/** Short ones succeed more often. */
export function txn(world: World): Command {
  const Ops = Array.from({ length: 1 + (world.chance(0.5) ? 0 : world.int(4)) }, () => operation(world))
  return { type: 'Txn', body: { Datacenter: 'dc1', Ops } }
}
