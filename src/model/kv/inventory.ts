/**
 * The keys in which `consul apply` records a set (tools/apply/core/inventory.ts). Servers know only the head, whose
 * secret prefixes travel with replicated keys.
 */
export const INVENTORY_PREFIX = 'proconsul/sets/'
export const setPrefix = (set: string) => `${INVENTORY_PREFIX}${set}/`
export const headKey = (set: string) => `${setPrefix(set)}inventory`
export const setOfKey = (key: string) => key.slice(INVENTORY_PREFIX.length).split('/', 1)[0]!

export const INVENTORY_FORMAT = 1

export const TEAM_SET = /^@([a-z][a-z0-9-]{0,63})(?:\.[\w.-]{1,63})?$/

/** @returns undefined for any other set */
export const teamOfSet = (set: string): string | undefined => TEAM_SET.exec(set)?.[1]

export const teamKeys = (team: string): string => `${team}/`

const COPY_SET = '_copy-'

/**
 * Names the set without objects that has the secret prefixes of a copy. If the prefix can be a team's, the set is one of
 * that team, whose tokens may read no others.
 */
export function copySet(prefix: string, digest: string): string {
  const ofTeam = `@${prefix.slice(0, Math.max(0, prefix.indexOf('/')))}.${COPY_SET}${digest}`
  const team = teamOfSet(ofTeam)
  return team !== undefined && prefix.startsWith(teamKeys(team)) ? ofTeam : COPY_SET + digest
}

export const isCopySet = (set: string): boolean => set.startsWith(COPY_SET) || set.includes(`.${COPY_SET}`)

export interface InventoryHead {
  Format: number
  /** Makes every write of the head change its index. */
  Run: string
  Prefixes: string[]
  SecretPrefixes: string[]
  /** The first 16 hexadecimal digits of the SHA-256 digest of the parts. It is also the name of their folder. */
  Digest: string
  Parts: number
}

export function parseHead(value: Uint8Array): InventoryHead | undefined {
  try {
    return JSON.parse(new TextDecoder().decode(value)) ?? undefined
  } catch {
    return undefined
  }
}
