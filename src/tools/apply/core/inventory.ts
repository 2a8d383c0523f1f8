/**
 * The record of what each set has applied, kept in ordinary keys. A set has one head key, which names the parts that
 * hold its list. Parts are named by their content and written first, so one check-and-set of the head replaces the
 * whole list.
 *
 * Most objects cannot be written in one transaction with that record. So a run first records a claim on each object
 * that it will create, adopt or delete, and settles its claims at the end. A claim has a fingerprint, so that after a
 * killed run the object belongs to the set, and one that somebody else has created under the same name does not.
 */
import { createHash } from 'node:crypto'
import type { Index } from '../../../base/text/units.ts'
import {
  headKey,
  INVENTORY_FORMAT,
  type InventoryHead,
  parseHead,
  setOfKey,
  setPrefix,
  teamKeys,
  teamOfSet,
} from '../../../model/kv/inventory.ts'
import { contentOf, type Item, type Key } from './items.ts'
import { Refusal } from './problems.ts'
import { isSecretKey, withoutSecrets } from './secrets.ts'
import { isOfTeam } from './team-sets.ts'

/** Half of the default limit of a value. */
const PART_BYTES = 256 * 1024

/** What Git said about the objects' files when a run last saw them. */
export interface FileRecords {
  /** The files that it ignored, by the IDs of their objects. */
  ignored: ReadonlyMap<string, string>
  /** The IDs of the objects whose files it tracked against its rules, so that their removal is deliberate. */
  forced: ReadonlySet<string>
}

export interface Inventory {
  files: FileRecords
  /** Where the set has keys, which the manifest may no longer say. */
  prefixes: string[]
  /** The prefixes that were secret when those keys were written. */
  secretPrefixes: string[]
  members: ReadonlySet<string>
  /** The fingerprints of each claimed ID. */
  claims: ReadonlyMap<string, readonly string[]>
}

export interface StoredInventory extends Inventory {
  /** The head's ModifyIndex; 0 if there is none. */
  index: Index
  /** The folder of the current parts. */
  folder?: string
  /** All folders of parts, with those that a killed run has left. */
  folders: string[]
}

export const NO_INVENTORY: StoredInventory = {
  files: { ignored: new Map(), forced: new Set() },
  prefixes: [],
  secretPrefixes: [],
  members: new Set(),
  claims: new Map(),
  index: 0,
  folders: [],
}

/** The content of the parts. Release 0.4.0 did not write the last two fields. */
interface List {
  Members: string[]
  Claims: [string, readonly string[]][]
  Ignored?: [string, string][]
  Forced?: string[]
}

/** The records of files, for those objects that the inventory has. */
export function listedFiles({ files, members, claims }: Inventory): Pick<List, 'Ignored' | 'Forced'> {
  const isListed = (id: string) => members.has(id) || claims.has(id)
  return {
    Ignored: [...files.ignored].filter(([id]) => isListed(id)).sort(),
    Forced: [...files.forced].filter(isListed).sort(),
  }
}

const digestOf = (content: Uint8Array | string) => createHash('sha256').update(content).digest('hex').slice(0, 16)

/** Matches every content. It stands for a secret value, which could be guessed from its digest. */
const ANY_CONTENT = '*'

const contentDigest = (item: Item) => digestOf(item.kind === 'key' ? item.value : contentOf(withoutSecrets(item)))

/** An object that exists is known by the index of its creation. One that is yet to be created has only its content. */
export function fingerprintOf(item: Item, secretPrefixes: readonly string[]): string {
  if (item.stored !== undefined) return `@${item.stored.createIndex}`
  return isSecretKey(item, secretPrefixes) ? ANY_CONTENT : contentDigest(item)
}

export function hasClaim({ claims }: Inventory, stored: Item): boolean {
  const matches = (each: string) => [ANY_CONTENT, fingerprintOf(stored, []), contentDigest(stored)].includes(each)
  return claims.get(stored.id)?.some(matches) === true
}

export function secretPrefixesOf(inventories: ReadonlyMap<string, Inventory>): string[] {
  return [...inventories.values()].flatMap(({ secretPrefixes }) => secretPrefixes)
}

export function encodeInventory(set: string, inventory: Inventory, run: string) {
  const list: List = {
    Members: [...inventory.members].sort(),
    Claims: [...inventory.claims],
    ...listedFiles(inventory),
  }
  const bytes = Buffer.from(JSON.stringify(list))
  const Digest = digestOf(bytes)
  const folder = `${setPrefix(set)}${Digest}/`
  const parts = Array.from({ length: Math.ceil(bytes.length / PART_BYTES) }, (_, at) => ({
    key: `${folder}${at}`,
    value: bytes.subarray(at * PART_BYTES, (at + 1) * PART_BYTES),
  }))
  const { prefixes: Prefixes, secretPrefixes: SecretPrefixes } = inventory
  const head: InventoryHead = {
    Format: INVENTORY_FORMAT,
    Run: run,
    Prefixes,
    SecretPrefixes,
    Digest,
    Parts: parts.length,
  }
  return { head: JSON.stringify(head), folder, parts }
}

/**
 * @param keys all keys under `INVENTORY_PREFIX`, from one read
 * @param reader the set of this run
 * @returns the inventories by the names of their sets
 * @throws Refusal
 */
export function decodeInventories(keys: readonly Key[], reader = ''): Map<string, StoredInventory> {
  const bySet = Map.groupBy(keys, ({ name }) => setOfKey(name))
  return new Map(
    [...bySet].map(([set, own]) => {
      const [team, byName] = [teamOfSet(set), new Map(own.map((key) => [key.name, key]))]
      if (team !== undefined) return [set, decodeForTeam(team, set, byName, set === reader)]
      // Teams may write such names, and no run has.
      return [set, set.startsWith('@') ? NO_INVENTORY : decodeInventory(set, byName)]
    }),
  )
}

/** Leaves out what is not the team's. Its damage stops only its own runs: to others, all its keys are then secret. */
function decodeForTeam(team: string, set: string, keys: ReadonlyMap<string, Key>, isOwn: boolean): StoredInventory {
  const isKey = (prefix: string) => prefix.startsWith(teamKeys(team))
  try {
    const stored = decodeInventory(set, keys)
    return {
      ...stored,
      prefixes: stored.prefixes.filter(isKey),
      secretPrefixes: stored.secretPrefixes.filter(isKey),
      members: new Set([...stored.members].filter((id) => isOfTeam(team, id))),
      claims: new Map(
        [...stored.claims].flatMap(([id, prints]) => (isOfTeam(team, id) ? [[id, prints.map(String)]] : [])),
      ),
    }
  } catch (error) {
    if (isOwn) throw error instanceof Refusal ? error : damaged(set)
    return { ...NO_INVENTORY, secretPrefixes: [teamKeys(team)] }
  }
}

function damaged(set: string): Refusal {
  return new Refusal(
    `the inventory of the set "${set}" is damaged. Remove it with "consul kv delete -recurse ${setPrefix(set)}", then apply that set with -adopt`,
  )
}

function decodeInventory(set: string, keys: ReadonlyMap<string, Key>): StoredInventory {
  const parts = [...keys.keys()].filter((name) => /\/[0-9a-f]{16}\/\d+$/.test(name))
  const folders = [...new Set(parts.map((name) => name.slice(0, name.lastIndexOf('/') + 1)))]
  const stored = keys.get(headKey(set))
  if (stored === undefined) return { ...NO_INVENTORY, folders }
  const head = parseHead(stored.value)
  if (head !== undefined && head.Format > INVENTORY_FORMAT) {
    throw new Refusal(`the inventory of the set "${set}" was written by a later release: use that release`)
  }
  const folder = `${setPrefix(set)}${head?.Digest}/`
  const count = Math.min(head?.Parts ?? 0, keys.size)
  const bytes = Buffer.concat(Array.from({ length: count }, (_, at) => keys.get(folder + at)?.value ?? Buffer.alloc(0)))
  if (head === undefined || digestOf(bytes) !== head.Digest) throw damaged(set)
  const list: List = JSON.parse(bytes.toString())
  return {
    files: { ignored: new Map(list.Ignored), forced: new Set(list.Forced) },
    prefixes: head.Prefixes,
    secretPrefixes: head.SecretPrefixes,
    members: new Set(list.Members),
    claims: new Map(list.Claims),
    index: stored.stored!.index,
    folder,
    folders,
  }
}
