/**
 * Runs a workload with `wrk` (HTTP/1.1), `h2load` (HTTP/2) or `dnsperf`, each with one request in flight per
 * connection.
 */
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { percentile } from './statistics.ts'
import {
  countDnsperf,
  countWrk,
  parseDnsperf,
  parseDnsperfLatencies,
  parseH2load,
  parseH2loadLog,
  parseWrk,
} from './tool-output.ts'
import {
  CONNECTIONS,
  type DnsWorkload,
  type HttpWorkload,
  type Loadable,
  type LoadOutcome,
  type Subject,
  type Workload,
} from './workload.ts'

export const GENERATORS: Record<Workload['protocol'], string> = { 'http/1.1': 'wrk', h2: 'h2load', dns: 'dnsperf' }

/** Length of the random sequence of names that `dnsperf` repeats. */
const QUESTIONS = 200_000

/** Throws if any request fails. */
export function generateLoad(workload: Workload, seconds: number): Promise<LoadOutcome> {
  return inTemporaryFolder(async (folder) => {
    if (workload.protocol === 'dns') return parseDnsperf(await dnsperf(folder, workload, seconds))
    return workload.protocol === 'h2' || workload.usesH2load
      ? h2load(folder, workload, seconds)
      : parseWrk(await wrk(folder, workload, seconds))
  })
}

export function loadableOf({ workload, processes, loaded }: Subject): Loadable {
  return { processes, loaded, generate: (seconds) => generateLoad(workload, seconds) }
}

/** Like `generateLoad`, for DNS and HTTP/1.1, but counts the requests that fail. */
export function generateCountedLoad(workload: Workload, seconds: number): Promise<LoadOutcome> {
  return inTemporaryFolder(async (folder) =>
    workload.protocol === 'dns'
      ? countDnsperf(await dnsperf(folder, workload, seconds))
      : countWrk(await wrk(folder, workload, seconds)),
  )
}

/**
 * dnsperf reports percentiles only by printing each response, which lowers the rate. So latency has a run of its own.
 */
export function dnsP99Ms(workload: DnsWorkload, seconds: number): Promise<number> {
  return inTemporaryFolder(async (folder) => {
    const output = await dnsperf(folder, workload, seconds, '-v')
    parseDnsperf(output)
    return percentile(parseDnsperfLatencies(output), 0.99)
  })
}

function wrk(folder: string, workload: HttpWorkload, seconds: number): Promise<string> {
  const { origin, method, paths, random, headers, body, bodies, connections = CONNECTIONS } = workload
  const script = [`wrk.method = "${method}"`]
  if (body !== undefined) script.push(`wrk.body = io.open([[${write(folder, 'body', body)}]], "rb"):read("*a")`)
  if (bodies !== undefined || paths.length > 1) {
    const file = write(folder, 'lines', (bodies ?? paths).join('\n'))
    const request = bodies === undefined ? 'wrk.format(nil, line)' : 'wrk.format(nil, nil, nil, line)'
    script.push(
      `math.randomseed(${randomInt(2 ** 31)})`,
      'local requests, n = {}, 0',
      `init = function() for line in io.lines([[${file}]]) do requests[#requests + 1] = ${request} end end`,
      `request = function() n = ${random ? 'math.random(#requests)' : 'n % #requests + 1'}; return requests[n] end`,
    )
  }
  const args = ['-t1', `-c${connections}`, `-d${seconds}`, '--timeout=20s', '--latency', ...headerFlags(headers)]
  args.push('-s', write(folder, 'script.lua', script.join('\n')), origin + paths[0])
  return run(folder, 'wrk', args)
}

async function h2load(folder: string, workload: HttpWorkload, seconds: number): Promise<LoadOutcome> {
  const { protocol, origin, method, paths, headers, body, connections = CONNECTIONS } = workload
  const log = join(folder, 'requests.tsv')
  const args = ['-t1', `-c${connections}`, '-m1', `-D${seconds}`, `--log-file=${log}`]
  args.push(...headerFlags({ ':method': method, ...headers }))
  if (protocol === 'http/1.1') args.push('--h1')
  args.push('-i', write(folder, 'uris', paths.map((path) => `${origin}${path}\n`).join('')))
  if (body !== undefined) args.push('-d', write(folder, 'body', body))
  const throughput = parseH2load(await run(folder, 'h2load', args), connections, protocol)
  return { ...throughput, p99Ms: percentile(parseH2loadLog(readFileSync(log, 'utf8')), 0.99) }
}

function dnsperf(folder: string, { port, names }: DnsWorkload, seconds: number, ...flags: string[]): Promise<string> {
  const args = ['-s127.0.0.1', `-p${port}`, `-c${CONNECTIONS}`, `-q${CONNECTIONS}`, `-l${seconds}`, ...flags]
  const length = names.length === 1 ? 1 : QUESTIONS
  const questions = Array.from({ length }, () => `${names[randomInt(names.length)]} A\n`)
  return run(folder, 'dnsperf', [...args, '-d', write(folder, 'questions', questions.join(''))])
}

function headerFlags(headers: Record<string, string>): string[] {
  return Object.entries(headers).flatMap(([name, value]) => ['-H', `${name}: ${value}`])
}

/** The output goes to a file, so that this process stays idle during a measurement. */
async function run(folder: string, command: string, args: string[]): Promise<string> {
  const path = join(folder, 'output')
  const file = openSync(path, 'w')
  const child = spawn(command, args, { stdio: ['ignore', file, file] })
  closeSync(file)
  const [code] = await once(child, 'exit')
  const output = readFileSync(path, 'utf8')
  if (code !== 0) throw new Error(`${command} failed:\n${output}`)
  return output
}

function write(folder: string, name: string, content: string | Buffer): string {
  const path = join(folder, name)
  writeFileSync(path, content)
  return path
}

async function inTemporaryFolder<T>(work: (folder: string) => Promise<T>): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-load-'))
  try {
    return await work(folder)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
