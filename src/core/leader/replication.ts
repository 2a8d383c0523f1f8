/**
 * What a datacenter must write to have the configuration entries and intentions of the primary one: what is missing or
 * differs comes, what is not there goes. Indexes are each datacenter's own and count for nothing.
 * Source: Consul's agent/consul/config_replication.go and leader_connect.go.
 */
import type { Index } from '../../base/units.ts'
import type { Command } from '../../model/command.ts'
import type { ConfigEntry, ConfigEntryRequest } from '../../model/config-entries/config-entry.ts'
import type { Intention } from '../../model/intention.ts'

/**
 * Those that go come first: what replaces them may not stand beside them.
 * @param since up to which of the primary's indexes all is here, so that only what came later need be compared
 */
export function configReplication(
  own: readonly ConfigEntry[],
  primary: readonly ConfigEntry[],
  Datacenter: string,
  since: Index = 0,
): Command[] {
  const keyOf = ({ Kind, Name }: ConfigEntry) => `${Kind}/${Name}`
  const isSame = (before: ConfigEntry, now: ConfigEntry) =>
    now.ModifyIndex <= since || sameHash(before, now) || sameContent(before, now)
  const { gone, changed } = difference(own, primary, keyOf, isSame)
  const command = (Op: ConfigEntryRequest['Op'], Entry: ConfigEntry): Command => {
    return { type: 'ConfigEntry', body: { Datacenter, Op, Entry } }
  }
  return [
    ...gone.map((entry) => command('delete', entry)),
    ...changed.map(({ now, before }) => {
      if (!('Status' in now)) return command('upsert', now)
      // What became of a gateway or a route is the primary's to say, too; other operations leave it as it was.
      return command('upsert-with-status-cas', { ...now, ModifyIndex: before?.ModifyIndex ?? 0 })
    }),
  ]
}

/** Whether servers have found the same content; what became of a gateway or a route came later. */
function sameHash(before: ConfigEntry, now: ConfigEntry): boolean {
  return 'Hash' in before && 'Hash' in now && !('Status' in now) && before.Hash === now.Hash && Boolean(now.Hash)
}

export function intentionReplication(
  own: readonly Intention[],
  primary: readonly Intention[],
  Datacenter: string,
): Command[] {
  const { gone, changed } = difference(own, primary, ({ ID }) => ID, sameContent)
  const command = (Op: 'create' | 'update' | 'delete', row: Intention): Command => {
    return { type: 'Intention', body: { Datacenter, Op, Intention: row } }
  }
  return [
    ...gone.map((row) => command('delete', row)),
    ...changed.map(({ now, before }) => command(before === undefined ? 'create' : 'update', now)),
  ]
}

function difference<T extends object>(
  own: readonly T[],
  primary: readonly T[],
  keyOf: (row: T) => string,
  isSame: (before: T, now: T) => boolean,
) {
  const here = new Map(own.map((row) => [keyOf(row), row]))
  const there = new Set(primary.map(keyOf))
  return {
    gone: own.filter((row) => !there.has(keyOf(row))),
    changed: primary
      .map((now) => ({ now, before: here.get(keyOf(now)) }))
      .filter(({ now, before }) => before === undefined || !isSame(before, now)),
  }
}

function sameContent(before: object, now: object): boolean {
  return contentOf(before) === contentOf(now)
}

function contentOf(row: object): string {
  return JSON.stringify(row, (key, value: unknown) => {
    if (key === 'CreateIndex' || key === 'ModifyIndex' || key === 'Hash') return undefined
    if (typeof value === 'bigint') return `${value}n`
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
    if (value instanceof Uint8Array) return [...value]
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
  })
}
