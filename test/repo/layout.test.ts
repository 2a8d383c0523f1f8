/**
 * Enforces the layers of docs/architecture.md: modules import only downwards, and there are no import cycles.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { test } from 'node:test'

const SRC = resolve(import.meta.dirname, '../../src')

const BELOW_AGENT = ['base', 'model', 'core/*', 'wire/*', 'host', 'serve']
/** Each may import those before it. */
const AGENT_FOLDERS = 'config telemetry network raft acl dispatch reads services mesh operations server enrollment'
  .split(' ')
  .map((name) => `agent/${name}`)

/**
 * The modules that each module may import. A file belongs to the longest name that prefixes its path, so a single file
 * can be a module. `wire/*` means `wire` and every module inside it.
 */
const MAY_IMPORT: Record<string, string[]> = {
  base: [],
  model: ['base'],
  'core/raft': ['base', 'model'],
  'core/gossip': ['base', 'model'],
  'core/hil': ['base', 'model'],
  'core/discovery-chain': ['base', 'model'],
  'core/store': ['base', 'model', 'core/hil', 'core/discovery-chain'],
  'core/acl': ['base', 'model'],
  'core/filter': ['base', 'model'],
  'core/dns': ['base', 'model'],
  'core/backup': ['base', 'model'],
  'core/local': ['base', 'model'],
  'core/live': ['base', 'model'],
  'core/retry': ['base', 'model'],
  'core/enrollment': ['base', 'model', 'core/gossip', 'core/store'],
  'core/servers': ['base', 'model', 'core/gossip'],
  'core/login': ['base', 'model', 'core/hil', 'core/acl', 'core/filter'],
  'core/methods': [
    'base',
    'model',
    'core/store',
    'core/discovery-chain',
    'core/acl',
    'core/filter',
    'core/login',
    'core/gossip',
  ],
  'core/history': ['base', 'model', 'core/store', 'core/acl', 'core/filter', 'core/methods'],
  'core/use': ['base', 'model', 'core/store', 'core/acl', 'core/methods'],
  'core/xds': ['base', 'model', 'core/mesh', 'core/dns', 'core/discovery-chain', 'core/filter'],
  'core/mesh': ['base', 'model', 'core/acl'],
  'core/leader': ['base', 'model', 'core/store', 'core/gossip', 'core/mesh'],
  'core/agentless': ['base', 'model', 'core/store', 'core/gossip', 'core/acl', 'core/local', 'core/methods'],
  'core/peering': ['base', 'model', 'core/store', 'core/mesh', 'core/discovery-chain'],
  'wire/msgpack': ['base'],
  'wire/json': ['base', 'model'],
  'wire/dns': ['base', 'core/dns'],
  wire: ['base', 'model', 'wire/msgpack'],
  'wire/structs': ['base', 'model', 'wire', 'wire/msgpack'],
  'wire/grpc/peer-stream.ts': ['base', 'model', 'wire', 'wire/structs'],
  'wire/rpc': ['base', 'model', 'wire', 'wire/msgpack', 'wire/structs'],
  'wire/gossip': ['base', 'model', 'core/gossip', 'core/dns', 'wire', 'wire/msgpack', 'wire/structs'],
  'wire/raft': ['base', 'model', 'core/raft', 'wire', 'wire/msgpack', 'wire/structs'],
  'wire/archive': ['base', 'model', 'core/raft', 'core/store', 'wire', 'wire/msgpack', 'wire/structs', 'wire/raft'],
  host: ['base', 'model', 'core/raft', 'core/store', 'wire/*'],
  serve: ['base', 'model', 'core/acl', 'core/backup', 'core/dns', 'core/filter', 'core/mesh', 'wire/*', 'host'],
  ...Object.fromEntries(AGENT_FOLDERS.map((folder, at) => [folder, [...BELOW_AGENT, ...AGENT_FOLDERS.slice(0, at)]])),
  agent: ['base', 'model', 'core/*', 'wire/*', 'host', 'serve', 'agent/*'],
  sim: ['base', 'model', 'core/*', 'wire/*', 'host', 'agent/*'],
  api: ['model', 'base'],
  client: ['api', 'host', 'base'],
  mesh: ['client', 'api', 'core/mesh', 'host', 'base'],
  /** Code shared by the commands. */
  cli: [
    'api',
    'client',
    'agent/*',
    'host',
    'wire/json',
    'base',
    'model',
    'main/table.ts',
    'tools/migrate/rollback',
    'tools/migrate/queries.ts',
  ],
  /** Compiles templates with the servers' own code. */
  'tools/migrate/queries.ts': ['api', 'core/store', 'model'],
  /** Recognizes stored features with the servers' own code. */
  'tools/migrate/rollback': ['cli', 'api', 'agent/config', 'core/*', 'wire/*', 'host', 'base', 'model'],
  /** Runs the resolver itself if the agent cannot explain a name, and tries to join if the agent cannot. */
  'tools/doctor': [
    'cli',
    'tools/containers/core',
    'api',
    'agent/*',
    'core/dns',
    'core/enrollment',
    'core/gossip',
    'wire/dns',
    'wire/gossip',
    'host',
    'base',
    'model',
  ],
  'tools/rehearse': [
    'cli',
    'tools/doctor',
    'client',
    'api',
    'agent/*',
    'core/acl',
    'core/dns',
    'wire/dns',
    'host',
    'base',
    'model',
  ],
  'tools/take-over': [
    'cli',
    'cli/agent',
    'tools/migrate/rollback',
    'client',
    'api',
    'agent/*',
    'core/servers',
    'host',
    'base',
    'model',
  ],
  'tools/containers/core': ['api', 'base', 'model'],
  'tools/containers': ['cli', 'tools/containers/core', 'api', 'host', 'base'],
  'tools/dns-setup': ['cli', 'tools/doctor', 'tools/take-over', 'api', 'core/dns', 'host', 'base'],
  'cli/cluster': ['cli', 'client', 'api', 'agent/*', 'core/mesh', 'host', 'base', 'model'],
  /** Validates with the servers' own code, and has no effects. */
  'tools/apply/core': ['cli', 'agent/config', 'serve', 'core/*', 'base', 'model'],
  'tools/apply': [
    'cli',
    'tools/apply/core',
    'api',
    'agent/acl',
    'agent/mesh',
    'core/discovery-chain',
    'host',
    'base',
    'model',
  ],
  'tools/teams': ['cli', 'tools/apply/core', 'api', 'core/acl', 'core/gossip', 'base', 'model'],
  'cli/agent': ['cli', 'client', 'api', 'agent', 'agent/config', 'agent/operations', 'host', 'base', 'model'],
  'cli/snapshot-agent': ['cli', 'cli/agent', 'client', 'api', 'agent/*', 'core/backup', 'host', 'base', 'model'],
  'cli/envoy': ['cli', 'client', 'api', 'agent/config', 'core/xds', 'host', 'base', 'model'],
  'cli/commands': [
    'mesh',
    'cli',
    'cli/agent',
    'cli/cluster',
    'tools/doctor',
    'cli/envoy',
    'tools/migrate/rollback',
    'api',
    'agent/*',
    'core/xds',
    'host',
    'base',
    'model',
  ],
  'tools/doctor/command.ts': ['cli', 'tools/doctor', 'client', 'base'],
  /** The command table, which loads commands on demand. */
  'main/table.ts': [
    'cli',
    'tools/apply',
    'tools/containers',
    'tools/rehearse',
    'tools/take-over',
    'tools/dns-setup',
    'cli/snapshot-agent',
    'tools/teams',
    'cli/commands',
    'tools/doctor/command.ts',
  ],
  /** The entry point and the loader of the built command. */
  'main/built': ['cli', 'host', 'base'],
  '': ['agent/*', 'host', 'base', 'model', 'core/store', 'api'],
}

/** The Node built-ins that each layer may import. Layers not listed are pure, or also run in browsers. */
const NODE_IMPORTS: Record<string, RegExp> = {
  /** regexp/regexp.ts loads its engine lazily. */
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
    if (entry.isDirectory()) return ['testdata', 'testing'].includes(entry.name) ? [] : sources(path)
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

const MODULES = Object.keys(MAY_IMPORT).sort((a, b) => b.length - a.length)

function isWithin(path: string, module: string): boolean {
  return module === '' || path === module || path.startsWith(`${module}/`)
}

function moduleOf(path: string): string {
  return MODULES.find((module) => isWithin(path, module))!
}

const all = sources(SRC).flatMap(imports)
const inner = all
  .filter(({ to }) => to.startsWith('.'))
  .map(({ from, to }) => ({ from, to: relative(SRC, resolve(SRC, dirname(from), to)) }))

function mayImport(module: string, target: string): boolean {
  return (
    module === target ||
    MAY_IMPORT[module]!.some((name) => (name.endsWith('/*') ? isWithin(target, name.slice(0, -2)) : name === target))
  )
}

test('modules import only the modules below them', () => {
  const wrong = inner
    .filter(({ from, to }) => !mayImport(moduleOf(from), moduleOf(to)))
    .map(({ from, to }) => `${from} imports ${to}`)
  assert.deepEqual(wrong, [])
})

/** The shortest import cycle through the file. */
function cycleFrom(start: string, graph: ReadonlyMap<string, readonly string[]>): string[] | undefined {
  const cameFrom = new Map<string, string>()
  const queue = [start]
  for (const file of queue) {
    for (const next of graph.get(file) ?? []) {
      if (next === start) {
        const path = [start]
        for (let at = file; at !== start; at = cameFrom.get(at)!) path.unshift(at)
        return [start, ...path]
      }
      if (cameFrom.has(next)) continue
      cameFrom.set(next, file)
      queue.push(next)
    }
  }
  return undefined
}

test('there are no import cycles, type imports included', () => {
  const graph = new Map(
    [...Map.groupBy(inner, ({ from }) => from)].map(([from, list]) => [from, list.map(({ to }) => to)]),
  )
  const cycles = new Map<string, string>()
  for (const file of graph.keys()) {
    const cycle = cycleFrom(file, graph)
    if (cycle === undefined) continue
    // Every file of a cycle finds it: report it once.
    cycles.set([...new Set(cycle)].sort().join(), cycle.join(' -> '))
  }
  assert.deepEqual([...cycles.values()], [], 'a type that both need belongs in a file below them')
})

test('each layer imports only the Node built-ins it is allowed', () => {
  const wrong = all
    .filter(({ to }) => to.startsWith('node:'))
    .filter(({ from, to }) => !NODE_IMPORTS[moduleOf(from).split('/')[0]!]?.test(to))
    .map(({ from, to }) => `${from} imports ${to}`)
  assert.deepEqual(wrong, [])
})

test('the agent reads only configuration and credential files without its host', () => {
  const direct = all.filter(({ from, to }) => from.startsWith('agent/') && to === 'node:fs').map(({ from }) => from)
  assert.deepEqual(direct.sort(), [
    'agent/config/input/async-disk.ts',
    'agent/config/input/files.ts',
    'agent/enrollment/auto-config/bootstrap.ts',
    'agent/enrollment/folder.ts',
    'agent/mesh/ca/vault-files.ts',
    'agent/network/discover/files.ts',
  ])
})

test('cores use no clock, random source or timer', () => {
  const forbidden =
    /\b(Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|setImmediate|performance\.now|process\.)/
  const wrong = sources(join(SRC, 'core'))
    .filter((path) => forbidden.test(readFileSync(path, 'utf8').replace(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '')))
    .map((path) => relative(SRC, path))
  assert.deepEqual(wrong, [])
})

test('every source file starts with a doc comment', () => {
  const undocumented = sources(SRC)
    .filter((path) => !/^(#!.*\n)?\/\*\*/.test(readFileSync(path, 'utf8')))
    .map((path) => relative(SRC, path))
  assert.deepEqual(undocumented, [])
})
