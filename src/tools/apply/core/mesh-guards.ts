/**
 * The guards of the mesh. Who may connect to a service depends on two entries, its own and the one for all services.
 * While only one of them is written, the decision can be one that neither state makes. A peer or a gateway
 * also needs an entrance to the service, which a third entry opens.
 */

import { fold } from '../../../base/text/text.ts'
import { decidingIntentions, peerIntentions } from '../../../core/xds/authorization/rbac.ts'
import { type KnownEntry, type ServiceIntentions, WILDCARD } from '../../../model/config-entries/config-entry.ts'
import type { Intention } from '../../../model/mesh/intention.ts'
import { rowOf } from './definitions.ts'
import type { Guard, IsDone } from './guards.ts'
import { type Change, type Fields, type Item, idOf, subjectOf } from './items.ts'

/** The decision without a matching intention. */
export interface IntentionDefault {
  allows: boolean
  /** False if an intention from and to all services hides it, so that it is inferred from the default of ACLs. */
  isCertain: boolean
}

/** "allow", "deny", or the conditions that a request must meet. */
type Verdict = string
/** Takes whether the service's own entry, and the one for all services, have been written. */
type Decide = (isOwnDone: boolean, isGlobalDone: boolean) => Verdict

interface Source {
  /** "" for this cluster. */
  peer: string
  /** The wildcard stands for those that no intention names. */
  name: string
}

/** The intentions of one entry by source, with the fields that decide. */
type Intentions = ReadonlyMap<string, Intention>

const fieldsOf = (item: Item | undefined): Fields => (item?.kind === 'config' ? item.fields : {})
const nameOf = (change: Change) => String(fieldsOf(subjectOf(change)).Name)
const ofKind = (changes: readonly Change[], kind: string) =>
  changes.filter((change) => fieldsOf(subjectOf(change)).Kind === kind)

export const intentionChanges = (changes: readonly Change[]) => ofKind(changes, 'service-intentions')
export const intentionsId = (destination: string) => idOf('config', `service-intentions/${destination}`)

export function meshGuards(changes: readonly Change[], stored: readonly Item[], byDefault: IntentionDefault): Guard[] {
  return [
    ...intentionGuards(changes, byDefault),
    ...entranceGuards(changes, stored, byDefault.allows),
    ...mutualTlsGuards(changes),
  ]
}

function intentionGuards(changes: readonly Change[], { allows, isCertain }: IntentionDefault): Guard[] {
  const global = intentionChanges(changes).find((change) => nameOf(change) === WILDCARD)
  if (global === undefined) return []
  const ofGlobal = [global.before, global.after].map(intentionsOf)
  const others = intentionChanges(changes).filter((change) => change !== global)
  return others.flatMap((own) => {
    const ofOwn = [own.before, own.after].map(intentionsOf)
    return sourcesIn([...ofOwn, ...ofGlobal]).flatMap((source) => {
      const under = (defaultAllow: boolean) =>
        guardsOf(own, global, connectionsText(source, nameOf(own)), (isOwnDone, isGlobalDone) =>
          verdictOf([ofOwn[Number(isOwnDone)]!, ofGlobal[Number(isGlobalDone)]!], source, defaultAllow),
        )
      const likely = under(allows)
      const unlikely = isCertain ? [] : under(!allows).filter((guard) => !likely.some((each) => isAlike(each, guard)))
      const condition = `, if default_intention_policy is "${allows ? 'deny' : 'allow'}"`
      return [...likely, ...unlikely.map((guard) => ({ ...guard, isHypothetical: true, text: guard.text + condition }))]
    })
  })
}

const isAlike = (a: Guard, b: Guard) => a.kind === b.kind && a.changes[0] === b.changes[0]
const sourceKey = (peer: string, name: string) => `${peer.toLowerCase()}/${name}`

function connectionsText({ peer, name }: Source, destination: string): string {
  const [from, to] = [name, destination].map((each) => (each === WILDCARD ? 'other services' : each))
  return `connections from ${from}${peer && ` of the peer ${peer}`} to ${to}`
}

function sourcesIn(entries: readonly Intentions[]): Source[] {
  const sources = new Map<string, Source>()
  for (const { SourcePeer: peer, SourceName } of entries.flatMap((entry) => [...entry.values()]))
    for (const name of [SourceName, WILDCARD]) sources.set(sourceKey(peer, name), { peer, name })
  return [...sources.values()]
}

function intentionsOf(item: Item | undefined): Intentions {
  if (item === undefined) return new Map()
  const { Sources, JWT } = rowOf<ServiceIntentions>('config', fieldsOf(item))
  return new Map(
    Sources?.map(({ Peer, Name, Action, Permissions }) => [
      sourceKey(Peer, Name),
      { SourcePeer: Peer, SourceNS: '', SourceName: Name, Action, Permissions, JWT } as Intention,
    ]),
  )
}

/** @param entries the destination's own, and the one for all services */
function verdictOf(entries: readonly Intentions[], { peer, name }: Source, defaultAllow: boolean): Verdict {
  const keys = [sourceKey(peer, name), sourceKey(peer, WILDCARD), sourceKey('', WILDCARD)]
  const matching = entries.flatMap((entry) => keys.flatMap((key) => entry.get(key) ?? []))
  const [deciding] = peer === '' ? decidingIntentions(matching) : peerIntentions(matching, peer, defaultAllow)
  if (deciding === undefined) return defaultAllow ? 'allow' : 'deny'
  const { Action, Permissions, JWT } = deciding
  const isUnconditional = Action === 'deny' || (Action === 'allow' && !JWT?.Providers?.length)
  return isUnconditional ? Action : JSON.stringify([Permissions, JWT])
}

/** The peers and gateways that an entry leads to services. The destination may be the wildcard. */
function entrancesOf(item: Item | undefined): (Source & { destination: string })[] {
  type Names = readonly { Name: string }[] | null | undefined
  const between = (gateways: Names, services: Names) =>
    (gateways ?? []).flatMap(({ Name: name }) =>
      (services ?? []).map(({ Name }) => ({ peer: '', name, destination: fold(Name) })),
    )
  const entry = item && rowOf<KnownEntry>('config', fieldsOf(item))
  switch (entry?.Kind) {
    case 'exported-services':
      return (entry.Services ?? []).flatMap(({ Name, Consumers }) =>
        (Consumers ?? []).map(({ Peer }) => ({ peer: Peer, name: WILDCARD, destination: fold(Name) })),
      )
    case 'ingress-gateway':
      return between(
        [entry],
        entry.Listeners?.flatMap(({ Services }) => Services ?? []),
      )
    case 'http-route':
      return between(
        entry.Parents,
        entry.Rules?.flatMap(({ Services }) => Services ?? []),
      )
    case 'tcp-route':
      return between(entry.Parents, entry.Services)
    default:
      return []
  }
}

/** An entrance must not open before the intentions have narrowed, nor stay open after they have widened. */
function entranceGuards(changes: readonly Change[], stored: readonly Item[], defaultAllow: boolean): Guard[] {
  const changed = new Map(intentionChanges(changes).map((change) => [subjectOf(change).id, change]))
  if (changed.size === 0) return []
  const byId = new Map(stored.map((item) => [item.id, item]))
  const entryFor = (destination: string) => {
    const [change, item] = [changed.get(intentionsId(destination)), byId.get(intentionsId(destination))]
    return { change, versions: (change ? [change.before, change.after] : [item]).map(intentionsOf) }
  }
  const global = entryFor(WILDCARD)
  const entrances = changes.flatMap((change) =>
    [false, true].flatMap((isNew) =>
      entrancesOf(isNew ? change.after : change.before).map((each) => ({ ...each, change, isNew })),
    ),
  )
  return [...Map.groupBy(entrances, ({ peer, name }) => sourceKey(peer, name)).values()].flatMap((ofCaller) => {
    const caller: Source = ofCaller[0]!
    const byDestination = Map.groupBy(ofCaller, ({ destination }) => destination)
    const others = byDestination.has(WILDCARD) ? Array.from(changed.values(), (change) => fold(nameOf(change))) : []
    return [...new Set([...byDestination.keys(), ...others])].flatMap((destination) => {
      const ways = [destination, WILDCARD].flatMap((each) => byDestination.get(each) ?? [])
      const entries = [entryFor(destination), global]
      const isOpenAtBothEnds = new Set(ways.map(({ isNew }) => isNew)).size > 1
      if (isOpenAtBothEnds || entries.every(({ change }) => change === undefined)) return []
      const named = sourcesIn(entries.flatMap(({ versions }) => versions)).filter(
        ({ peer }) => peer && peer === caller.peer,
      )
      return [caller, ...named].map((source): Guard => {
        const decide = (isDone: IsDone): Verdict => {
          if (!ways.some(({ change, isNew }) => isDone(change) === isNew)) return 'deny'
          return verdictOf(
            entries.map(({ change, versions }) => versions[change && isDone(change) ? 1 : 0]!),
            source,
            defaultAllow,
          )
        }
        const ends = [decide(() => false), decide(() => true)]
        return {
          changes: [...new Set([...ways, ...entries].flatMap(({ change }) => change ?? []))],
          isBreached: (isDone) => !ends.some((end) => allowsAtMost(decide(isDone), end)),
          kind: 'exposure',
          text: `${connectionsText(source, destination)} are allowed`,
        }
      })
    })
  })
}

/** A permissive service accepts connections from outside the mesh, whatever its intentions say. */
function mutualTlsGuards(changes: readonly Change[]): Guard[] {
  const [global] = ofKind(changes, 'proxy-defaults')
  if (global === undefined) return []
  const modeOf = ({ before, after }: Change, isDone: boolean) => fieldsOf(isDone ? after : before).MutualTLSMode
  return ofKind(changes, 'service-defaults').flatMap((own) =>
    guardsOf(own, global, `connections without mutual TLS to ${nameOf(own)}`, (isOwnDone, isGlobalDone) =>
      (modeOf(own, isOwnDone) ?? modeOf(global, isGlobalDone)) === 'permissive' ? 'allow' : 'deny',
    ),
  )
}

/** Different conditions are not compared, so each may allow a request that the other denies. */
const allowsAtMost = (a: Verdict, b: Verdict) => a === b || a === 'deny' || b === 'allow'

function guardsOf(own: Change, global: Change, subject: string, decide: Decide): Guard[] {
  const ends = [decide(false, false), decide(true, true)]
  return [own, global].flatMap((first) => {
    const second = first === own ? global : own
    const between = decide(first === own, first === global)
    const guard = (kind: Guard['kind'], outcome: string): Guard => ({
      changes: [first, second],
      isBreached: (isDone) => isDone(first) && !isDone(second),
      kind,
      text: `${subject} are ${outcome}`,
    })
    if (!ends.some((end) => allowsAtMost(between, end))) return guard('exposure', 'allowed')
    return ends.some((end) => allowsAtMost(end, between)) ? [] : guard('outage', 'denied')
  })
}
