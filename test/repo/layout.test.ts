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

const EVERY_TOOL = ['api', 'client', 'model', 'base', 'host', 'cli']

/** What each tool imports beyond that. It is code of the agent where the tool must decide exactly as an agent does. */
const TOOLS: Record<string, string[]> = {
  'tools/apply': ['tools/apply/core', 'agent/acl', 'agent/mesh', 'core/discovery-chain', 'core/gossip'],
  'tools/teams': ['core/acl', 'core/gossip'],
  'tools/containers': ['tools/containers/core'],
  /** Runs the resolver itself if the agent cannot explain a name, and tries to join if the agent cannot. */
  'tools/doctor': [
    'tools/containers/core',
    ...['agent/config', 'agent/enrollment', 'agent/network', 'agent/operations', 'agent/raft'],
    ...['core/dns', 'core/enrollment', 'core/gossip', 'wire/dns', 'wire/gossip'],
  ],
  /** Reads configuration and stored state, and runs the conversion as the agent's user. */
  'tools/migrate': [
    ...['tools/as-user', 'agent/config', 'agent/operations'],
    ...['core/agentless', 'core/local', 'core/methods', 'core/store', 'wire/archive', 'wire/msgpack'],
  ],
  'tools/as-user': ['tools/migrate', 'agent/config', 'agent/operations'],
  'tools/rehearse': ['tools/doctor', 'tools/migrate', 'agent', 'agent/config', 'core/acl', 'core/dns', 'wire/dns'],
  'tools/take-over': [
    ...['tools/as-user', 'tools/migrate', 'cli/agent'],
    ...['agent/config', 'agent/network', 'agent/operations', 'core/servers'],
  ],
  'tools/dns-setup': ['tools/as-user', 'tools/doctor', 'tools/take-over', 'core/dns'],
}

/** The files and folders of `cli` that tools may import: how a command is declared, reaches the agent and prints. */
const CLI_FOR_TOOLS = [
  ...['command.ts', 'flag-kinds.ts', 'http-flags.ts', 'interrupt.ts', 'ask.ts'],
  ...['client.ts', 'response-error.ts', 'remedies.ts', 'observer.ts', 'throttle.ts', 'snapshot-file.ts'],
  ...['terminal.ts', 'paint.ts', 'progress.ts', 'output-queue.ts', 'display-width.ts', 'acl', 'kv', 'manual', 'agent'],
].map((name) => `cli/${name}`)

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
  'core/kv-replication': ['base', 'model', 'core/store', 'core/acl'],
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
  cli: ['api', 'client', 'agent/*', 'host', 'wire/json', 'base', 'model'],
  'cli/cluster': ['cli', 'client', 'api', 'agent/*', 'core/mesh', 'host', 'base', 'model'],
  'cli/agent': ['cli', 'client', 'api', 'agent', 'agent/config', 'agent/operations', 'host', 'base', 'model'],
  'cli/snapshot-agent': ['cli', 'cli/agent', 'client', 'api', 'agent/*', 'core/backup', 'host', 'base', 'model'],
  'cli/envoy': ['cli', 'client', 'api', 'agent/config', 'core/xds', 'host', 'base', 'model'],
  'cli/commands': [
    'mesh',
    'cli',
    'cli/agent',
    'cli/cluster',
    'cli/envoy',
    'api',
    'agent/*',
    'core/xds',
    'host',
    'base',
    'model',
  ],
  ...Object.fromEntries(Object.entries(TOOLS).map(([tool, further]) => [tool, [...EVERY_TOOL, ...further]])),
  /** Validates with the servers' own code, and has no effects. */
  'tools/apply/core': [
    'cli',
    'agent/config',
    'serve',
    'core/acl',
    'core/methods',
    'core/store',
    'core/xds',
    'base',
    'model',
  ],
  'tools/containers/core': ['api', 'base', 'model'],
  /** The entry point, the command table and the loader of the built command. */
  main: ['cli/*', 'tools/*', 'host', 'base'],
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
  tools: /^node:/,
  main: /^node:/,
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
    return /\.tsx?$/.test(entry.name) &&
      !/\.(test|suite)\.tsx?$/.test(entry.name) &&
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

function ofOwnFiles(list: Import[]): Import[] {
  return list
    .filter(({ to }) => to.startsWith('.'))
    .map(({ from, to }) => ({ from, to: relative(SRC, resolve(SRC, dirname(from), to)) }))
}

const all = sources(SRC).flatMap(imports)
const inner = ofOwnFiles(all)
const ofTools = inner.filter(({ from }) => isWithin(from, 'tools'))
const ofUi = ofOwnFiles(sources(join(SRC, '../ui')).flatMap(imports))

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

test('tools import only the listed files of cli', () => {
  const wrong = ofTools
    .filter(({ to }) => isWithin(to, 'cli'))
    .filter(({ to }) => !CLI_FOR_TOOLS.some((allowed) => isWithin(to, allowed)))
    .map(({ from, to }) => `${from} imports ${to}`)
  assert.deepEqual(wrong, [])
})

test("the tools' lists have no entry that is unused", () => {
  const edges = new Set(ofTools.map(({ from, to }) => `${moduleOf(from)}: ${moduleOf(to)}`))
  const listed = Object.entries(TOOLS).flatMap(([tool, modules]) => modules.map((module) => `${tool}: ${module}`))
  const unused = listed.filter((edge) => !edges.has(edge))
  const used = (name: string) => ofTools.some(({ to }) => isWithin(to, name))
  assert.deepEqual([...unused, ...CLI_FOR_TOOLS.filter((name) => !used(name))], [])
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

test('there are no import cycles in the source or the web UI, type imports included', () => {
  const graph = new Map(
    [...Map.groupBy([...inner, ...ofUi], ({ from }) => from)].map(([from, list]) => [from, list.map(({ to }) => to)]),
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
