/**
 * The RPC methods of drains. The leader selects and authorizes the targets. Whether a service would lose its last
 * healthy instance is decided when the command is applied, so that concurrent drains see each other.
 */

import { DRAINS_MAX } from '../../../base/limits/table.ts'
import { drain as runToEnd, SliceCounter } from '../../../base/slices.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import { loginIdentityOf } from '../../../model/acl/acl.ts'
import {
  type DrainOrder,
  type DrainTarget,
  drainOrderError,
  type ListedDrain,
  numberedAuthor,
  type StoredDrain,
  unnumberedAuthor,
} from '../../../model/catalog/drain.ts'
import type { Command } from '../../../model/command.ts'
import { NO_TXN_OP, type TxnOp } from '../../../model/txn.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { maySeeCallers, maySeeCatalogIdentity } from '../../acl/callers.ts'
import { untracked } from '../../acl/denial-tracker.ts'
import { tokenByAccessor } from '../../store/acl/acl.ts'
import {
  checksOfDrain,
  drainsOf,
  findDrain,
  isInEffect,
  nodeDrainsIndex,
  storedDrains,
} from '../../store/catalog/drain-records.ts'
import { lastHealthy, registeredInstance } from '../../store/catalog/drains.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold, nodeKey, nodePrefix, serviceKey, serviceNamePrefix } from '../../store/engine/tables.ts'
import { systemMetadataIndex } from '../../store/system-metadata.ts'
import { denied, refused, requirePermission } from '../errors.ts'
import { type Env, type MethodTable, sliced } from '../table.ts'
import { authorizeNode, authorizeStoredService } from './acl.ts'
import { limitName } from './repetition-limits.ts'
import { storedNodeName } from './visibility.ts'

const HIDDEN_REASON = "the agent's token may not read the reason"

export const drainMethods = {
  'Drain.Start': {
    kind: 'write',
    propose(txn, args, authorizer, env) {
      const problem = drainOrderError(args)
      if (problem !== undefined) throw refused(problem)
      const { Reason, Author, Duration, Force } = args
      const StartedAt = Math.floor(env.now)
      const EndsAt = Duration === 0 ? 0 : StartedAt + Math.ceil(Duration / NANOS_PER_MS)
      const common = {
        Reason,
        Author,
        AccessorID: authorizer.accessor ?? '',
        ...callerIdentity(txn, authorizer, env),
        StartedAt,
        EndsAt,
      }
      const targets = selectTargets(txn, args, authorizer)
      const Start = targets.map((target) => apart(txn, { ID: args.DryRun ? '' : env.uuid(), ...target, ...common }))
      if (Start.length > 0 && !args.DryRun) {
        const Drains = { Start, Force, Stop: [] }
        return { command: { type: 'Txn', body: { Datacenter: env.datacenter, Ops: null, Drains } } }
      }
      const endangered = runToEnd(lastHealthy(txn, targets, new SliceCounter()))
      const Drains = Start.map((each) => startedDrain(txn, each, args, authorizer))
      return { response: { Drains, LastHealthy: readableNames(endangered, authorizer) } }
    },
    reply(result, command, _index, authorizer, state, args) {
      const endangered = (result.kind === 'txn' && result.response.Errors?.map(({ What }) => What)) || []
      const started = (endangered.length === 0 && command.type === 'Txn' && command.body.Drains?.Start) || []
      const Drains = state.read((txn) => started.map((each) => startedDrain(txn, each, args, authorizer)))
      return { Drains, LastHealthy: readableNames(endangered, authorizer) }
    },
  },

  'Drain.Stop': {
    kind: 'write',
    propose(txn, { ID }, authorizer, env) {
      const drain = findDrain(txn, fold(ID))
      if (drain === undefined) return { response: { Found: false } }
      const resource = drain.ServiceID === '' ? 'node' : 'service'
      // The error does not name the target, which the token may not be allowed to read.
      if (!authorizer.allowed(resource, 'write', drain.ServiceName || drain.Node))
        throw denied(authorizer, resource, 'write', '')
      return { command: stopCommand(txn, env.datacenter, [drain]) }
    },
    reply: () => ({ Found: true }),
  },

  'Drain.List': sliced<'Drain.List'>(function* (txn, { Node, ServiceName, ForAgent }, authorizer) {
    const isForAgent = ForAgent === true && Node !== ''
    // The agent would take an empty list for the end of its drains, and would not read again soon.
    if (isForAgent) requirePermission(authorizer, 'node', 'read', Node)
    const Index = isForAgent ? nodeDrainsIndex(txn, Node) : systemMetadataIndex(txn)
    const seesCallers = maySeeCallers(untracked(authorizer))
    const Drains: ListedDrain[] = []
    const slice = new SliceCounter()
    for (const drain of Node === '' ? storedDrains(txn) : storedDrains(txn, Node)) {
      if (slice.full()) yield
      if (ServiceName !== '' && fold(drain.ServiceName) !== fold(ServiceName)) continue
      const seesToken = seesCallers || drain.AccessorID === authorizer.accessor
      const listed = { ...drain, AccessorID: seesToken ? drain.AccessorID : '', Registered: isInEffect(txn, drain) }
      if (drain.Identity && !maySeeCatalogIdentity(untracked(authorizer), drain)) delete listed.Identity
      if (mayRead(drain, authorizer)) Drains.push(listed)
      else if (isForAgent && authorizer.allowed('node', 'write', drain.Node))
        Drains.push({ ...listed, Reason: HIDDEN_REASON, Author: '' })
    }
    return { Index, Drains }
  }),
} satisfies Partial<MethodTable>

/**
 * Applying a drain replaces one with its author and token. So it takes the author of the drain that it renews, and the
 * later of their ends, or else an author that the target does not have yet.
 */
function apart(txn: ReadTxn, drain: StoredDrain): StoredDrain {
  const others = drainsOf(txn, drain).filter(({ AccessorID }) => AccessorID === drain.AccessorID)
  const renewed = others.find((other) => renews(drain, other))
  if (renewed !== undefined)
    return { ...drain, Author: renewed.Author, EndsAt: (endOf(renewed) > endOf(drain) ? renewed : drain).EndsAt }
  for (let number = 1; ; number++) {
    const Author = numberedAuthor(drain.Author, number)
    if (others.every((other) => other.Author !== Author)) return { ...drain, Author }
  }
}

const endOf = ({ EndsAt }: StoredDrain) => EndsAt || Number.POSITIVE_INFINITY

/**
 * People and scripts share accounts and tokens, so only the reason shows that a drain is the same. One without an author
 * could be anybody's, so a shorter one is separate.
 */
function renews(drain: StoredDrain, other: StoredDrain): boolean {
  const isSameAuthor = drain.Author === other.Author || drain.Author === unnumberedAuthor(other.Author)
  return isSameAuthor && drain.Reason === other.Reason && (drain.Author !== '' || endOf(drain) >= endOf(other))
}

/** A server without the feature would store the drain without it, and so differ from the others. */
function callerIdentity(txn: ReadTxn, { accessor }: Authorizer, env: Env): Pick<StoredDrain, 'Identity'> {
  const Identity = accessor && loginIdentityOf(tokenByAccessor(txn, accessor))
  return Identity && env.featureRefusal?.({ feature: 'login-identities' }) === undefined ? { Identity } : {}
}

/** The operations repeat the deletion of the checks, for a server that does not know drains. */
export function stopCommand(txn: ReadTxn, Datacenter: string, Stop: StoredDrain[]): Command {
  const checks = Stop.flatMap((drain) => checksOfDrain(txn, drain))
  const Ops = checks.map(
    (check): TxnOp => ({ ...NO_TXN_OP, Check: { Verb: 'delete', Check: { ...check, ServiceTags: null } } }),
  )
  return { type: 'Txn', body: { Datacenter, Ops, Drains: { Start: [], Force: false, Stop } } }
}

/** With `Force`, a target that is named in full need not be in the catalog. @throws ConsulError */
function selectTargets(txn: ReadTxn, order: DrainOrder, authorizer: Authorizer): DrainTarget[] {
  const { Node, ServiceName, ServiceID, Tag, Force } = order
  for (const name of [Node, ServiceName, ServiceID]) limitName("The name of a drain's target", name)
  const named = { Node: storedNodeName(txn, Node), ServiceName, ServiceID }
  if (ServiceName === '' && ServiceID === '') {
    authorizeNode(txn, authorizer, Node)
    return Force || isRegistered(txn, named) ? [named] : []
  }
  requirePermission(authorizer, 'service', ServiceName === '' ? 'write-any' : 'write', ServiceName)
  const rows =
    ServiceName === ''
      ? [txn.get('services', serviceKey(Node, ServiceID))]
      : txn.by('services-by-name', serviceNamePrefix(ServiceName) + (Node === '' ? '' : nodePrefix(Node)))
  const targets: DrainTarget[] = []
  for (const row of rows) {
    if (row === undefined) continue
    const { ID, Service, Tags } = row.Service
    if (ServiceName !== '' && fold(Service) !== fold(ServiceName)) continue
    if (ServiceID !== '' && fold(ID) !== fold(ServiceID)) continue
    if (Tag !== '' && !Tags?.some((tag) => fold(tag) === fold(Tag))) continue
    authorizeStoredService(txn, authorizer, row.Node, ID)
    limitName('The ID of a drained instance', ID)
    if (targets.push({ Node: storedNodeName(txn, row.Node), ServiceName: Service, ServiceID: ID }) > DRAINS_MAX)
      throw refused(`Too many drains: the request selects more than ${DRAINS_MAX} instances`)
  }
  const isNamedInFull = Node !== '' && ServiceName !== '' && ServiceID !== '' && Tag === ''
  return targets.length === 0 && Force && isNamedInFull ? [named] : targets
}

export function isRegistered(txn: ReadTxn, target: DrainTarget): boolean {
  const row = target.ServiceID === '' ? txn.get('nodes', nodeKey(target.Node)) : registeredInstance(txn, target)
  return row !== undefined
}

/** Draining an instance needs no permission for its node, so the reply must not reveal that. */
function startedDrain(txn: ReadTxn, drain: StoredDrain, order: DrainOrder, authorizer: Authorizer): ListedDrain {
  const Node = authorizer.allowed('node', 'read', drain.Node) ? drain.Node : order.Node
  return { ...drain, Node, Registered: isRegistered(txn, drain) }
}

function readableNames(services: readonly string[], authorizer: Authorizer): string[] {
  return [...new Set(services.map((name) => (authorizer.allowed('service', 'read', name) ? name : '')))]
}

function mayRead({ Node, ServiceName }: DrainTarget, authorizer: Authorizer): boolean {
  const mayReadService = ServiceName === '' || authorizer.allowed('service', 'read', ServiceName)
  return mayReadService && authorizer.allowed('node', 'read', Node)
}
