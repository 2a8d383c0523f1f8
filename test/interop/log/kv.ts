/** Generates random commands for keys, sessions, prepared queries and transactions. */

import { NO_QUERY, TEMPLATE_TYPE } from '../../../src/model/catalog/prepared-query.ts'
import type { Command } from '../../../src/model/command.ts'
import type { DirEntry, KVOp } from '../../../src/model/kv/kv.ts'
import { NO_SESSION } from '../../../src/model/kv/session.ts'
import type { TxnKVVerb, TxnOp } from '../../../src/model/txn.ts'
import { check, node, service } from './catalog.ts'
import { CHECKS, type CommandGenerator, NODES, QUERIES, SERVICES, SESSIONS } from './fixture.ts'

/** Template interpolations, in Consul's syntax. */
const INTERPOLATIONS = ['name.full', 'match(1)', 'nope'].map((what) => `$\{${what}}`)
const KEYS = ['a', 'a/b', 'a/b/c', 'A', 'b/', 'b/é']
const VALUES = [null, new Uint8Array(), Uint8Array.of(1), Uint8Array.of(0, 255)]
const OPS: readonly KVOp[] = ['set', 'set', 'delete', 'delete-cas', 'delete-tree', 'cas', 'lock', 'lock', 'unlock']
const READ_VERBS: readonly TxnKVVerb[] = [
  ...['get', 'get-or-empty', 'get-tree', 'check-session', 'check-index', 'check-not-exists'],
] as TxnKVVerb[]

function entry(gen: CommandGenerator, writes: boolean): DirEntry {
  const Key = gen.one(KEYS)
  const ModifyIndex = gen.casIndex('key', Key)
  if (writes) gen.write('key', Key)
  return {
    LockIndex: 0,
    Key,
    Flags: gen.mostly(0n, [1n, 2n ** 64n - 1n]),
    Value: gen.one(VALUES),
    Session: gen.mostly('', SESSIONS, 0.3),
    CreateIndex: 0,
    ModifyIndex,
  }
}

export function keyCommand(gen: CommandGenerator): Command {
  return { type: 'KVS', body: { Datacenter: 'dc1', Op: gen.one(OPS), DirEnt: entry(gen, true) } }
}

export function reap(gen: CommandGenerator): Command {
  return { type: 'Tombstone', body: { Datacenter: 'dc1', Op: 'reap', ReapIndex: gen.int(gen.index) } }
}

export function session(gen: CommandGenerator): Command {
  const ID = gen.one(SESSIONS)
  if (gen.chance(0.3)) {
    return { type: 'Session', body: { Datacenter: 'dc1', Op: 'destroy', Session: { ...NO_SESSION, ID } } }
  }
  const Session = {
    ...NO_SESSION,
    ID,
    Name: gen.mostly('', ['s']),
    Node: gen.one(NODES),
    LockDelay: gen.one([0, 15e9]),
    Behavior: gen.one(['release', 'delete', '']),
    TTL: gen.mostly('', ['10s']),
    NodeChecks: gen.maybe(() => gen.some(CHECKS, 0.3), 0.6),
    ServiceChecks: gen.maybe(
      () => gen.some(['service:web', 'service:api'], 0.3).map((ID) => ({ ID, Namespace: '' })),
      0.2,
    ),
    Checks: gen.maybe(() => gen.some(CHECKS, 0.3), 0.3),
  }
  return { type: 'Session', body: { Datacenter: 'dc1', Op: 'create', Session } }
}

export function query(gen: CommandGenerator): Command {
  const ID = gen.one(QUERIES)
  if (gen.chance(0.25)) {
    return { type: 'PreparedQuery', body: { Datacenter: 'dc1', Op: 'delete', Query: { ...NO_QUERY, ID } } }
  }
  const template = gen.chance(0.3)
  const Query = {
    ...NO_QUERY,
    ID,
    Name: gen.one(['', 'q', 'Q', 'geo', QUERIES[0]!]),
    Session: gen.mostly('', SESSIONS, 0.7),
    Token: gen.mostly('', ['t']),
    Template: template
      ? { Type: TEMPLATE_TYPE, Regexp: gen.one(['', '^(.*)$', '(']), RemoveEmptyTags: false }
      : NO_QUERY.Template,
    Service: {
      ...NO_QUERY.Service,
      Service: template ? gen.one(['web', ...INTERPOLATIONS]) : gen.one(SERVICES),
      Tags: gen.maybe(() => gen.some(['a', '!b']), 0.3),
      Failover: { NearestN: gen.int(2), Datacenters: gen.maybe(() => gen.some(['dc1', 'dc2']), 0.3) },
    },
    DNS: { TTL: gen.mostly('', ['10s']) },
  }
  return { type: 'PreparedQuery', body: { Datacenter: 'dc1', Op: gen.one(['create', 'update']), Query } }
}

const NO_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }

function operation(gen: CommandGenerator): TxnOp {
  const Verb = gen.one(['get', 'set', 'set', 'cas', 'delete', 'delete-cas'] as const)
  const kind = gen.int(10)
  if (kind < 5) {
    const isRead = gen.chance(0.3)
    return {
      ...NO_OP,
      KV: {
        Verb: isRead
          ? gen.one(gen.level === '1.8.7' ? READ_VERBS.filter((verb) => verb !== 'get-or-empty') : READ_VERBS)
          : gen.one(OPS),
        DirEnt: entry(gen, !isRead),
      },
    }
  }
  if (kind === 5) {
    const Node = node(gen)
    return { ...NO_OP, Node: { Verb, Node: { ...Node, ModifyIndex: gen.casIndex('node', Node.Node) } } }
  }
  if (kind < 8) {
    const Node = gen.one(NODES)
    const Service = service(gen)
    const op = { Verb, Node, Service: { ...Service, ModifyIndex: gen.casIndex('service', Node, Service.ID) } }
    if (Verb === 'set' || Verb === 'cas') gen.write('service', Node, Service.ID)
    return { ...NO_OP, Service: op }
  }
  if (kind === 8) {
    const Check = check(gen, gen.one(NODES))
    return {
      ...NO_OP,
      Check: { Verb, Check: { ...Check, ModifyIndex: gen.casIndex('check', Check.Node, Check.CheckID) } },
    }
  }
  return { ...NO_OP, Session: { Verb: 'delete', Session: { ...NO_SESSION, ID: gen.one(SESSIONS) } } }
}

/** Short transactions succeed more often. */
export function txn(gen: CommandGenerator): Command {
  const Ops = Array.from({ length: 1 + (gen.chance(0.5) ? 0 : gen.int(4)) }, () => operation(gen))
  return { type: 'Txn', body: { Datacenter: 'dc1', Ops } }
}
