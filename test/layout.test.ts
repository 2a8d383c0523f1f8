/**
 * Holds every import of the source against the plan of the house (docs/architecture.md): rooms import only downwards,
 * and no files import each other in a circle. It is the one part of the plan that is enforced rather than read.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { test } from 'node:test'

const SRC = resolve(import.meta.dirname, '../src')

/** What every room of the agent stands on. */
const AGENT_GROUND = ['base', 'model', 'core/*', 'wire/*', 'host', 'agent/config', 'agent/telemetry']

/**
 * Which rooms a room may import. A file's room is the longest of these names that its path starts with, so a file may be
 * a room of its own. `wire/*` stands for the room `wire` and all rooms inside it.
 */
const MAY_IMPORT: Record<string, string[]> = {
  base: [],
  model: ['base'],
  'core/raft': ['base', 'model'],
  'core/gossip': ['base', 'model'],
  'core/store': ['base', 'model'],
  /** Rules are written in HCL. */
  'core/acl': ['base', 'model', 'base/hcl'],
  'core/filter': ['base', 'model'],
  'core/dns': ['base', 'model'],
  'core/local': ['base', 'model'],
  'core/login': ['base', 'model', 'core/acl', 'core/filter'],
  'core/methods': ['base', 'model', 'core/store', 'core/acl', 'core/filter', 'core/login', 'core/gossip'],
  'core/mesh': ['base', 'model', 'core/acl'],
  'core/leader': ['base', 'model', 'core/store', 'core/gossip', 'core/mesh'],
  'wire/msgpack': ['base'],
  'wire/json': ['base', 'model'],
  'base/hcl': ['base', 'wire/json'],
  'wire/dns': ['base', 'core/dns'],
  wire: ['base', 'model', 'wire/msgpack'],
  'wire/structs': ['base', 'model', 'wire', 'wire/msgpack'],
  'wire/rpc': ['base', 'model', 'wire', 'wire/msgpack', 'wire/structs'],
  'wire/gossip': ['base', 'model', 'core/gossip', 'core/dns', 'wire', 'wire/msgpack', 'wire/structs'],
  'wire/raft': ['base', 'model', 'core/raft', 'wire', 'wire/msgpack', 'wire/structs'],
  'wire/archive': ['base', 'model', 'core/raft', 'core/store', 'wire', 'wire/msgpack', 'wire/structs', 'wire/raft'],
  host: ['base', 'model', 'core/raft', 'core/store', 'wire/*'],
  serve: ['base', 'model', 'core/acl', 'core/dns', 'core/filter', 'core/mesh', 'wire/*', 'host'],
  'agent/version.ts': [],
  'agent/config': ['base', 'model', 'core/*', 'wire/*', 'host', 'serve'],
  'agent/telemetry': [...AGENT_GROUND, 'serve'],
  'agent/rpc': AGENT_GROUND,
  'agent/tls': [...AGENT_GROUND, 'agent/rpc'],
  'agent/raft': [...AGENT_GROUND, 'agent/rpc'],
  'agent/gossip': [...AGENT_GROUND, 'serve', 'agent/version.ts'],
  'agent/services': [...AGENT_GROUND, 'serve', 'agent/rpc', 'agent/acl'],
  'agent/acl': [...AGENT_GROUND, 'agent/raft'],
  'agent/login': [...AGENT_GROUND, 'agent/raft'],
  'agent/dispatch': [
    ...AGENT_GROUND,
    'agent/rpc',
    'agent/tls',
    'agent/raft',
    'agent/gossip',
    'agent/acl',
    'agent/authority',
    'agent/login',
  ],
  'agent/subscribe': [...AGENT_GROUND, 'agent/rpc', 'agent/raft', 'agent/dispatch', 'agent/acl'],
  'agent/authority': [...AGENT_GROUND, 'agent/rpc', 'agent/acl'],
  'agent/leader': [
    ...AGENT_GROUND,
    'agent/authority',
    'agent/rpc',
    'agent/raft',
    'agent/gossip',
    'agent/acl',
    'agent/dispatch',
  ],
  agent: ['base', 'model', 'core/*', 'wire/*', 'host', 'serve', 'agent/*'],
  sim: ['base', 'model', 'core/*', 'wire/*', 'host', 'agent/*'],
  api: ['model', 'base'],
  client: ['api', 'host', 'base'],
  mesh: ['client', 'api', 'core/mesh', 'host', 'base'],
  /** What commands share. */
  cli: ['api', 'client', 'agent/*', 'host', 'base', 'model', 'cli/table.ts'],
  'cli/agent': ['cli', 'client', 'api', 'host', 'base'],
  'cli/commands': ['mesh', 'cli', 'cli/agent', 'api', 'agent/*', 'host', 'base', 'model'],
  /** Names the commands, and loads the one that is asked for. */
  'cli/table.ts': ['cli', 'cli/commands', 'cli/large.ts'],
  'cli/large.ts': ['cli/commands'],
  '': ['agent/*', 'host', 'base', 'model', 'core/store', 'api'],
}

/** Rooms that may use Node's modules, with the rooms inside them. The others are pure, or run in browsers too. */
const NODE_ROOMS: Record<string, RegExp> = {
  /** A package that is loaded when it is first needed (go-regexp.ts). */
  base: /^node:module$/,
  wire: /^node:(crypto|zlib|buffer|util)$/,
  host: /^node:/,
  agent: /^node:(crypto|path|fs|net|os|util)$/,
  serve: /^node:(zlib|buffer)$/,
  client: /^node:/,
  mesh: /^node:/,
  cli: /^node:/,
  '': /^node:/,
}

interface Import {
  from: string
  to: string
}

const IMPORT = /^(?:import|export)\s[^;]*?from\s+'([^']+)'|^import\s+'([^']+)'|\bimport\('([^']+)'\)/gm

function sources(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return entry.name === 'testdata' ? [] : sources(path)
    return /\.ts$/.test(entry.name) &&
      !/\.(test|suite)\.ts$/.test(entry.name) &&
      !/(^|[.-])testing\.ts$/.test(entry.name)
      ? [path]
      : []
  })
}

function imports(path: string): Import[] {
  const text = readFileSync(path, 'utf8')
  return [...text.matchAll(IMPORT)].map((match) => ({
    from: relative(SRC, path),
    to: match[1] ?? match[2] ?? match[3]!,
  }))
}

const ROOMS = Object.keys(MAY_IMPORT).sort((a, b) => b.length - a.length)

function isWithin(path: string, room: string): boolean {
  return room === '' || path === room || path.startsWith(`${room}/`)
}

function roomOf(path: string): string {
  return ROOMS.find((room) => isWithin(path, room))!
}

const all = sources(SRC).flatMap(imports)
const inner = all
  .filter(({ to }) => to.startsWith('.'))
  .map(({ from, to }) => ({ from, to: relative(SRC, resolve(SRC, dirname(from), to)) }))

function mayImport(room: string, target: string): boolean {
  return (
    room === target ||
    MAY_IMPORT[room]!.some((name) => (name.endsWith('/*') ? isWithin(target, name.slice(0, -2)) : name === target))
  )
}

test('rooms import only the rooms below them', () => {
  const wrong = inner
    .filter(({ from, to }) => !mayImport(roomOf(from), roomOf(to)))
    .map(({ from, to }) => `${from} imports ${to}`)
  assert.deepEqual(wrong, [])
})

/** The shortest way from the file back to itself. */
function circleFrom(start: string, graph: ReadonlyMap<string, readonly string[]>): string[] | undefined {
  const cameFrom = new Map<string, string>()
  const queue = [start]
  for (const file of queue) {
    for (const next of graph.get(file) ?? []) {
      if (next === start) {
        const way = [start]
        for (let at = file; at !== start; at = cameFrom.get(at)!) way.unshift(at)
        return [start, ...way]
      }
      if (cameFrom.has(next)) continue
      cameFrom.set(next, file)
      queue.push(next)
    }
  }
  return undefined
}

test('no files import each other in a circle, types included', () => {
  const graph = new Map(
    [...Map.groupBy(inner, ({ from }) => from)].map(([from, list]) => [from, list.map(({ to }) => to)]),
  )
  const circles = new Map<string, string>()
  for (const file of graph.keys()) {
    const circle = circleFrom(file, graph)
    if (circle === undefined) continue
    // Each file of a circle finds it: told once.
    circles.set([...new Set(circle)].sort().join(), circle.join(' -> '))
  }
  assert.deepEqual([...circles.values()], [], 'a type that both need belongs in a file below them')
})

test('only the edge touches Node', () => {
  const wrong = all
    .filter(({ to }) => to.startsWith('node:'))
    .filter(({ from, to }) => !NODE_ROOMS[roomOf(from).split('/')[0]!]?.test(to))
    .map(({ from, to }) => `${from} imports ${to}`)
  assert.deepEqual(wrong, [])
})

test('the cores ask for no clock, chance or timer of their own', () => {
  const forbidden =
    /\b(Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|setImmediate|performance\.now|process\.)/
  const wrong = sources(join(SRC, 'core'))
    .filter((path) => forbidden.test(readFileSync(path, 'utf8').replace(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '')))
    .map((path) => relative(SRC, path))
  assert.deepEqual(wrong, [])
})

test('every source file opens by saying what it is for', () => {
  const silent = sources(SRC)
    .filter((path) => !/^(#!.*\n)?\/\*\*/.test(readFileSync(path, 'utf8')))
    .map((path) => relative(SRC, path))
  assert.deepEqual(silent, [])
})
