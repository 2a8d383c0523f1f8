/**
 * Generates random sequences of log commands. Each sequence has its own weights, so that some focus on one subject and
 * their commands interact more than an even mix of forty types would.
 */
import type { Index } from '../../../src/base/text/units.ts'
import type { Command } from '../../../src/model/command.ts'
import { aclCommand } from './acl.ts'
import { coordinates, deregister, register } from './catalog.ts'
import { configEntry } from './config-entries.ts'
import { CommandGenerator, type Level } from './fixture.ts'
import { keyCommand, query, reap, session, txn } from './kv.ts'
import {
  autopilot,
  CLUSTER,
  caCommand,
  federation,
  intentionMutation,
  intentionRow,
  MIGRATION,
  manualVirtualIps,
  metadata,
  randomMetadata,
} from './mesh.ts'
import { peerings, resources } from './peering.ts'

export interface Step {
  index: Index
  command: Command
}

type Maker = (gen: CommandGenerator) => Command

const COMMON: readonly Maker[] = [
  ...[register, register, deregister, keyCommand, reap, session, query, txn],
  ...[aclCommand, coordinates, federation, autopilot, caCommand],
]

/** A new leader's first commands, as far as they affect later ones. */
const INITIAL_COMMANDS: readonly Command[] = [
  CLUSTER,
  metadata('virtual-ips', 'true'),
  MIGRATION,
  metadata('virtual-ips-term-gateway', 'true'),
]

export function randomCommands(seed: number, count: number, level: Level = '1.16.4'): Step[] {
  const gen = new CommandGenerator(seed, level)
  const steps: Step[] = []
  const add = (command: Command) => {
    steps.push({
      index: gen.index,
      command: level === '1.8.7' ? ({ ...command, body: inLowerCase(command.body) } as Command) : command,
    })
  }
  const next = () => {
    // Leave gaps for Raft's own entries.
    gen.index += gen.mostly(1, [2, 5], 0.9)
  }
  const later = level === '1.16.4'
  const makers: Maker[] = [
    ...COMMON,
    ...[configEntry, configEntry],
    gen.migrated ? intentionMutation : intentionRow,
    ...(later ? [randomMetadata, manualVirtualIps, peerings, resources] : []),
  ]
  const weights = makers.map(() => (gen.chance(0.4) ? 0 : gen.int(5)))
  const mixture = makers.flatMap((maker, n) => Array.from({ length: weights[n]! }, () => maker))
  if (mixture.length === 0) mixture.push(...makers)
  if (gen.migrated) {
    for (const command of INITIAL_COMMANDS) {
      next()
      if (command === MIGRATION || command === CLUSTER || gen.chance(0.95)) add(command)
    }
  }
  while (steps.length < count) {
    next()
    add(gen.one(mixture)(gen))
  }
  const kept = gen.migrated ? steps : steps.filter((step) => !usesLegacyCaIndex(step, steps))
  return kept.some(hasWildcardGateway) ? kept.filter((step) => !importsMeshEndpoint(step)) : kept
}

/**
 * After `set-roots-config`, Consul 1.8 expects the index of that command plus one. Proconsul deliberately accepts it in
 * a cluster without system metadata, whereas Consul 1.16.4 never does.
 */
function usesLegacyCaIndex({ command }: Step, steps: readonly Step[]): boolean {
  if (command.type !== 'ConnectCA') return false
  const earlier = steps.find(({ index }) => index + 1 === command.body.Config?.ModifyIndex)?.command
  return earlier?.type === 'ConnectCA' && earlier.body.Op === 'set-roots-config'
}

// Consul adds the destination of an imported proxy to the local wildcard gateways. Proconsul deliberately does not.

function hasWildcardGateway({ command }: Step): boolean {
  if (command.type !== 'ConfigEntry') return false
  const { Entry } = command.body
  if (Entry.Kind === 'terminating-gateway') return Entry.Services?.some(({ Name }) => Name === '*') ?? false
  if (Entry.Kind !== 'ingress-gateway') return false
  return Entry.Listeners?.some(({ Services }) => Services?.some(({ Name }) => Name === '*')) ?? false
}

function importsMeshEndpoint({ command }: Step): boolean {
  if (command.type !== 'Register' || !command.body.PeerName) return false
  const { Service } = command.body
  return Service?.Kind === 'connect-proxy' || Service?.Connect.Native === true
}

/** Later versions compare names case-insensitively, but Consul 1.8 does so only in some places. */
function inLowerCase<T>(value: T): T {
  if (typeof value === 'string') return value.toLowerCase() as T
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  if (Array.isArray(value)) return value.map(inLowerCase) as T
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, inLowerCase(each)])) as T
}

const INDEXES = new Set(['ModifyIndex', 'ReapIndex', 'ResetIndex', 'Index'])

/** Shifts a sequence to higher log indexes, including the indexes within commands except 0. */
export function shifted(steps: readonly Step[], by: Index): Step[] {
  return steps.map(({ index, command }) => ({ index: index + by, command: shiftIndexes(command, by) }))
}

function shiftIndexes<T>(value: T, by: Index): T {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  if (Array.isArray(value)) return value.map((each) => shiftIndexes(each, by)) as T
  const fields = Object.entries(value).map(([name, each]) => {
    return [name, INDEXES.has(name) && typeof each === 'number' && each > 0 ? each + by : shiftIndexes(each, by)]
  })
  return Object.fromEntries(fields)
}
