/**
 * Changes one intention, by check-and-set on the `service-intentions` entry of its destination. The endpoints that
 * write an intention by name are not used: they take no index, and cannot tell a peer's source from the local one.
 */
import { ApiError, type ConfigEntries, type ConfigEntry } from '../../../src/api/index.ts'
import { readEntry } from '../config/read.ts'
import { type Pair, type Rule, ruleOf } from './model.ts'
import { isSameJson } from './same-json.ts'

const KIND = 'service-intentions'
/** Attempts while other sources of the same entry keep changing. */
const ATTEMPTS_MAX = 5

interface Source extends Rule {
  Name: string
  Peer?: string
  SamenessGroup?: string
}

export interface IntentionsEntry extends ConfigEntry {
  Sources?: Source[] | null
}

export interface Change {
  pair: Pair
  /** What the user saw; undefined if there was no such intention. */
  seen: Rule | undefined
  /** Undefined to delete the intention. */
  next: Rule | undefined
}

export type Refusal =
  /** The intention is not what the user saw. `current` is undefined if it was deleted. */
  | { kind: 'conflict'; current: Rule | undefined }
  /** The servers would take a name for this stored one, from which it differs only in case. */
  | { kind: 'spelling'; stored: Pair }
  /** Deleting the last source deletes the entry, and with it these fields, which the user has not agreed to. */
  | { kind: 'entry-fields'; fields: string[] }

export type Plan = Refusal | { kind: 'done' } | { kind: 'put'; entry: IntentionsEntry } | { kind: 'delete' }

/** Fields of an entry that hold no setting of their own. */
const STRUCTURAL = ['Kind', 'Name', 'Sources', 'Namespace', 'Partition', 'Hash', 'CreateIndex', 'ModifyIndex']

/**
 * Applies a change to the entry as it is now. Other sources, and all fields that the form does not know, stay as they
 * are.
 * @param droppable fields of the entry that may be deleted with its last source
 */
export function plan(entry: IntentionsEntry | undefined, change: Change, droppable: readonly string[] = []): Plan {
  const { pair, seen, next } = change
  const sources = entry?.Sources ?? []
  const at = positionOf(entry, pair)
  const current = at < 0 ? undefined : ruleOf(sources[at]!)
  if (current === undefined && next === undefined) return { kind: 'done' }
  if (!isSameJson(current, seen && ruleOf(seen))) return { kind: 'conflict', current }

  if (next === undefined) {
    if (sources.length > 1) return { kind: 'put', entry: { ...entry!, Sources: sources.toSpliced(at, 1) } }
    const fields = Object.keys(entry!).filter((name) => !STRUCTURAL.includes(name) && !droppable.includes(name))
    return fields.length === 0 ? { kind: 'delete' } : { kind: 'entry-fields', fields }
  }
  if (at >= 0) {
    const { Action: _action, Permissions: _permissions, Description: _description, ...others } = sources[at]!
    return { kind: 'put', entry: { ...entry!, Sources: sources.with(at, { ...others, ...ruleOf(next) }) } }
  }
  const twin = sources.find((each) =>
    isSource({ ...each, Name: fold(each.Name) }, { ...pair, source: fold(pair.source) }),
  )
  if (entry !== undefined && (entry.Name !== pair.destination || twin !== undefined))
    return { kind: 'spelling', stored: { ...pair, source: twin?.Name ?? pair.source, destination: entry.Name } }
  const origin = { ...(pair.peer && { Peer: pair.peer }), ...(pair.group && { SamenessGroup: pair.group }) }
  const Sources = [...sources, { Name: pair.source, ...origin, ...ruleOf(next) }]
  return { kind: 'put', entry: { Kind: KIND, Name: pair.destination, ...entry, Sources } }
}

const fold = (name: string) => name.toLowerCase()

/** Entries are found whatever the case of their name, but apply only to the service of exactly that name. */
function positionOf(entry: IntentionsEntry | undefined, pair: Pair): number {
  return entry?.Name === pair.destination ? (entry.Sources ?? []).findIndex((each) => isSource(each, pair)) : -1
}

function isSource({ Name, Peer = '', SamenessGroup = '' }: Source, { source, peer, group }: Pair): boolean {
  return Name === source && Peer === peer && SamenessGroup === group
}

/**
 * Writes a change, merging concurrent changes of the destination's other sources.
 * @param config a client for the primary datacenter, whose indexes the write is checked against
 * @returns undefined on success
 */
export async function commit(
  config: ConfigEntries,
  change: Change,
  droppable: readonly string[] = [],
): Promise<Refusal | undefined> {
  const { destination } = change.pair
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const entry = await readIntentions(config, destination)
    const planned = plan(entry, change, droppable)
    if (planned.kind === 'done') return undefined
    if (planned.kind !== 'put' && planned.kind !== 'delete') return planned
    const cas = entry?.ModifyIndex ?? 0
    const write =
      planned.kind === 'put' ? config.set(planned.entry, { cas }) : config.delete(KIND, destination, { cas })
    if (await write.catch(explain)) return undefined
  }
  throw new Error(`the intentions of "${destination}" keep changing: nothing was saved, try again`)
}

/** Leaving the metadata out would satisfy Consul's servers, and silently delete it. */
function explain(error: unknown): never {
  if (!(error instanceof ApiError) || !error.body.includes('LegacyMeta must be omitted')) throw error
  throw new Error(
    "an intention to this destination has metadata, which Consul's servers cannot keep in a config entry: change it by its ID, through /v1/connect/intentions/ID",
    { cause: error },
  )
}

/** @returns undefined if the pair has no intention */
export async function readRule(config: ConfigEntries, pair: Pair): Promise<Rule | undefined> {
  const entry = await readIntentions(config, pair.destination)
  const source = entry?.Sources?.[positionOf(entry, pair)]
  return source && ruleOf(source)
}

async function readIntentions(config: ConfigEntries, name: string): Promise<IntentionsEntry | undefined> {
  return (await readEntry(config, { kind: KIND, name })) ?? undefined
}
