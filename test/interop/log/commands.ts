/**
 * Sequences of log commands by chance. Each has its own mixture, so that some are all about one thing: then its commands meet
 * more often than among forty kinds.
 */
import type { Index } from '../../../src/base/units.ts'
import type { Command } from '../../../src/model/command.ts'
import { access } from './acl.ts'
import { coordinates, deregister, register } from './catalog.ts'
import { configEntry } from './config-entries.ts'
import { type Level, World } from './fixture.ts'
import { keyCommand, query, reap, session, txn } from './kv.ts'
import {
  authority,
  autopilot,
  CLUSTER,
  federation,
  intentionMutation,
  intentionRow,
  MIGRATION,
  manualAddresses,
  metadata,
  randomMetadata,
} from './mesh.ts'
import { peerings, resources } from './peering.ts'

export interface Step {
  index: Index
  command: Command
}

type Maker = (world: World) => Command

const COMMON: readonly Maker[] = [
  ...[register, register, deregister, keyCommand, reap, session, query, txn],
  ...[access, coordinates, federation, autopilot, authority],
]

/** A leader's first words, as far as they change what others do. */
const FIRST_WORDS: readonly Command[] = [
  CLUSTER,
  metadata('virtual-ips', 'true'),
  MIGRATION,
  metadata('virtual-ips-term-gateway', 'true'),
]

export function randomCommands(seed: number, count: number, level: Level = '1.16.4'): Step[] {
  const world = new World(seed, level)
  const steps: Step[] = []
  const add = (command: Command) => {
    steps.push({
      index: world.index,
      command: level === '1.8.7' ? ({ ...command, body: inLowerCase(command.body) } as Command) : command,
    })
  }
  const next = () => {
    // Raft's own entries come between.
    world.index += world.mostly(1, [2, 5], 0.9)
  }
  const later = level === '1.16.4'
  const makers: Maker[] = [
    ...COMMON,
    ...[configEntry, configEntry],
    world.migrated ? intentionMutation : intentionRow,
    ...(later ? [randomMetadata, manualAddresses, peerings, resources] : []),
  ]
  const weights = makers.map(() => (world.chance(0.4) ? 0 : world.int(5)))
  const mixture = makers.flatMap((maker, n) => Array.from({ length: weights[n]! }, () => maker))
  if (mixture.length === 0) mixture.push(...makers)
  if (world.migrated) {
    for (const command of FIRST_WORDS) {
      next()
      if (command === MIGRATION || command === CLUSTER || world.chance(0.95)) add(command)
    }
  }
  while (steps.length < count) {
    next()
    add(world.one(mixture)(world))
  }
  return steps
}

/** Names that differ in case alone are one to later versions, and at times two to servers of 1.8. */
function inLowerCase<T>(value: T): T {
  if (typeof value === 'string') return value.toLowerCase() as T
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  if (Array.isArray(value)) return value.map(inLowerCase) as T
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, inLowerCase(each)])) as T
}

const INDEXES = new Set(['ModifyIndex', 'ReapIndex', 'ResetIndex', 'Index'])

/** The same sequence further on in a log: indexes that commands name go with it, but for 0, which stands for none. */
export function shifted(steps: readonly Step[], by: Index): Step[] {
  return steps.map(({ index, command }) => ({ index: index + by, command: moved(command, by) }))
}

function moved<T>(value: T, by: Index): T {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  if (Array.isArray(value)) return value.map((each) => moved(each, by)) as T
  const fields = Object.entries(value).map(([name, each]) => {
    return [name, INDEXES.has(name) && typeof each === 'number' && each > 0 ? each + by : moved(each, by)]
  })
  return Object.fromEntries(fields)
}
