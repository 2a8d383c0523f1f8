/** Finds the running agents of Consul and Proconsul in /proc (proc(5)). A process may exit while it is read. */
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { basename } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { fileIdOf, isInContainer, openFilesOf } from '../../host/consul-data/process-files.ts'
import type { RunningAgent } from './facts.ts'
import { environmentOf } from './unit-file.ts'

const CAP_NET_BIND_SERVICE = 1n << 10n
const SET_ID_BITS = 0o6000
/** The files that an agent keeps open in its data directory. */
const PROCONSUL_FILE = /\/proconsul\.f?lock$/
const CONSUL_FILE = /\/(serf\/local\.snapshot|raft\/raft\.db|raft\/wal\/wal-meta\.db)$/

export function runningAgents(): RunningAgent[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  return pids.flatMap((pid) => agentOf(Number(pid)) ?? [])
}

export const agentIn = (unit: string) => runningAgents().find((agent) => agent.unit === unit)
export const productOf = (unit: string) => agentIn(unit)?.product

/** A process keeps its files and ports until its last thread has ended, which may be after the first is a zombie. */
export function isRunning(pid: number): boolean {
  const status = attempt(() => readFileSync(`/proc/${pid}/status`, 'utf8'))
  return status !== undefined && !(/^State:\s*[ZX]/m.test(status) && /^Threads:\s*[01]$/m.test(status))
}

export function agentOf(pid: number): RunningAgent | undefined {
  return attempt(() => readAgent(pid))
}

function readAgent(pid: number): RunningAgent | undefined {
  const read = (name: string) => readFileSync(`/proc/${pid}/${name}`, 'utf8')
  const argv = read('cmdline').replace(/\0$/, '').split('\0')
  // Proconsul sets its title, which joins the arguments.
  const hasOurTitle = /^consul agent( |$)/.test(argv[0] ?? '')
  if (argv[1] !== 'agent' && !hasOurTitle) return undefined
  const open = openFilesOf(pid, (path) => PROCONSUL_FILE.test(path) || CONSUL_FILE.test(path))
  const dataDirBy = (file: RegExp) => open.find((path) => file.test(path))?.replace(file, '')
  const path = readlinkSync(`/proc/${pid}/exe`).replace(/ \(deleted\)$/, '')
  const dataDir = dataDirBy(PROCONSUL_FILE) ?? dataDirBy(CONSUL_FILE)
  // Nomad and Vault have agents too.
  if (dataDir === undefined && !hasOurTitle && !basename(path).includes('consul')) return undefined
  // Any user can start such a program with these arguments, at any moment, and it may then show root's IDs.
  const isSetId = () => (statSync(`/proc/${pid}/exe`).mode & SET_ID_BITS) !== 0
  if (isSetId()) return undefined
  const status = read('status')
  if (isSetId()) return undefined
  const field = (name: string) => new RegExp(`^${name}:\\s*(\\w+)`, 'm').exec(status)?.[1] ?? '0'
  const mayBind = (set: string) => (BigInt(`0x${field(set)}`) & CAP_NET_BIND_SERVICE) !== 0n
  const groups = (/^Groups:.*/m.exec(status)?.[0].match(/\d+/g) ?? []).map(Number)
  const owner = { uid: Number(field('Uid')), gid: Number(field('Gid')), groups }
  // In a user namespace of its own, any process has all capabilities.
  const hasRealCapabilities = fileIdOf(`/proc/${pid}/ns/user`) === fileIdOf('/proc/self/ns/user')
  const mayBindByFile = mayBind('CapEff') && !mayBind('CapAmb')
  return {
    pid,
    product: hasOurTitle || dataDirBy(PROCONSUL_FILE) !== undefined ? 'proconsul' : 'consul',
    unit: /^\d+:(?:name=systemd)?:\/(?:[^/\n]+\.slice\/)*([^/\n]+\.service)$/m.exec(read('cgroup'))?.[1] ?? '',
    args: argv.slice(2),
    env: environmentOf(read('environ').split('\0')),
    workingDirectory: readlinkSync(`/proc/${pid}/cwd`),
    owner,
    path,
    fileId: fileIdOf(`/proc/${pid}/exe`) ?? '',
    dataDir,
    isInContainer: isInContainer(pid),
    hasFileCapability: owner.uid !== 0 && hasRealCapabilities && mayBindByFile,
  }
}
