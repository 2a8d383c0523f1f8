/** Every benchmark, by its name in `npm run bench -- NAME`. Reading the list loads none of them. */
import { cpus } from 'node:os'
import type { TargetName } from './targets.ts'

type Program = [summary: string, ...nodeArguments: string[]]
type Part = [summary: string, run: (options: PartOptions) => Promise<void>]

interface PartOptions {
  pairs: string
  seconds: string
  consul?: string
  'server-config'?: string[]
}

const SOURCE = '--conditions=proconsul-source'
const LOAD_TOOLS = ['wrk', 'dnsperf']

/** These parse their own options. The first is the default. */
const PROGRAMS: Record<string, Program> = {
  table: ['rates, latency and memory, against Consul and etcd', 'bench/run.ts'],
  compare: ['the same rows for two commits', 'bench/compare.ts'],
  everything: ['every route, DNS form and command, one at a time', 'bench/everything/run.ts'],
  counts: ['calls, promises and heap of single requests', 'bench/counts/run.ts'],
  light: ['20 requests a second to new clusters, minute by minute', 'bench/light/run.ts'],
  figures: ["records the manual's figures", 'bench/figures/run.ts'],
  failover: ['the outages that faults cause', 'bench/failover/run.ts'],
  database: ['the seconds without writes to PostgreSQL when the leader is killed', 'bench/database/run.ts'],
  overload: ['more requests than a cluster can serve', 'bench/overload/run.ts'],
  datacenter: ['thousands of agents', SOURCE, '--disable-warning=ExperimentalWarning', 'bench/datacenter/run.ts'],
  cost: ['searches for expensive input', SOURCE, 'bench/cost/run.ts'],
  scale: ['a large state', 'bench/subjects/scale.ts'],
  rehearse: ['consul migrate rehearse on a large state of Consul', SOURCE, 'bench/subjects/rehearse.ts'],
  cluster: ['replication among servers', 'bench/subjects/cluster.ts'],
  gossip: ['membership', 'bench/subjects/gossip.ts'],
  checks: ['many health checks on one agent', 'bench/subjects/checks.ts'],
  containers: ['consul containers sync with 1,000 simulated containers', SOURCE, 'bench/subjects/containers.ts'],
  'gossip-simulated': ['large pools and Lifeguard, in virtual time', SOURCE, 'bench/subjects/gossip-simulated.ts'],
  held: ['10,000 blocking queries', SOURCE, 'bench/subjects/held.ts'],
  'streams-scale': ['the stalls that large subscriptions cause', SOURCE, 'bench/subjects/streams-scale.ts'],
  ui: ['the web UI in a browser', SOURCE, 'bench/subjects/ui.ts'],
}

/** These take the options of run.ts, which runs them. */
export const PARTS: Record<string, Part> = {
  tls: [
    'HTTPS, and TLS between servers',
    async (options) => (await import('./subjects/tls.ts')).benchTls(await bothProducts(options, LOAD_TOOLS), options),
  ],
  acl: [
    '1,000 policies and 10,000 tokens',
    async (options) =>
      (await import('./subjects/acl.ts')).benchAccessControl(await bothProducts(options, LOAD_TOOLS), options),
  ],
  connect: [
    'the mesh with built-in proxies',
    async (options) =>
      (await import('./subjects/connect.ts')).benchConnect(await bothProducts(options, LOAD_TOOLS), options),
  ],
  envoy: [
    'configuring many Envoy proxies',
    async (options) => (await import('./envoy/run.ts')).benchEnvoy(await bothProducts(options), options),
  ],
  streams: [
    '500 subscribers of a large service',
    async (options) => (await import('./subjects/streams.ts')).benchStreams(await bothProducts(options), options),
  ],
  start: [
    'short commands, and the start of an agent',
    async (options) => (await import('./subjects/start.ts')).benchStart(await bothProducts(options), options),
  ],
  peering: [
    "a peering's import, and its recovery after an election",
    async (options) => (await import('./peering/run.ts')).benchPeering(await bothProducts(options), options),
  ],
  history: [
    'the history of the catalog',
    async (options) => (await import('./subjects/history.ts')).benchHistory(await ownProduct(), options),
  ],
  'kv-history': [
    'the history of keys',
    async (options) => (await import('./subjects/kv-history.ts')).benchKvHistory(await ownProduct(), options),
  ],
  'kv-expiry': ['many keys that expire at once', async () => (await import('./subjects/kv-expiry.ts')).benchKvExpiry()],
  'kv-paging': [
    'pages and exports of a million keys',
    async () => (await import('./subjects/kv-paging.ts')).benchKvPaging(await ownProduct()),
  ],
  sites: [
    'a failover between datacenters, and replicated keys',
    async () => (await import('./subjects/sites.ts')).benchSites(await ownProduct()),
  ],
  workers: ['read workers', async (options) => (await import('./subjects/workers.ts')).benchWorkers(options)],
  agentless: [
    'leases and external checks',
    async (options) => (await import('./agentless/run.ts')).benchAgentless(options),
  ],
}

export const BENCH_COMMANDS = { ...PROGRAMS }
for (const [name, [summary]] of Object.entries(PARTS)) BENCH_COMMANDS[name] = [summary, 'bench/run.ts', '--only', name]

/** Builds this checkout. @returns its command */
async function ownProduct(): Promise<string> {
  return (await import('./targets.ts')).stagePackage()
}

/** Prepares a comparison with Consul. @returns the commands */
async function bothProducts(
  { consul, seconds }: PartOptions,
  tools: string[] = [],
): Promise<Record<TargetName, string>> {
  const { requireTool } = await import('./load.ts')
  const { findConsul } = await import('./targets.ts')
  for (const tool of tools) requireTool(tool)
  const commands = { consul: findConsul(consul), proconsul: await ownProduct() }
  console.log(`${cpus().length} × ${cpus()[0]!.model}, ${seconds} s per measurement`)
  return commands
}
