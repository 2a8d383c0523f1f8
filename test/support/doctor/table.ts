/**
 * Runs a table of troubles. Each is caused, must be the first finding of `consul doctor`, and must be gone after the
 * finding's commands, or after the row's cure if the remedy is only words.
 *
 * With PROCONSUL_WITHOUT_DOCTOR=1, a row is checked by its symptom and its cure instead, which tests the table itself.
 *
 * The output must have no secret. Most rows name the public report that they follow.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { after, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { Finding, Unchecked } from '../../../src/tools/doctor/finding.ts'
import { machinesUnavailable } from '../../system/docs/machines.ts'
import type { Shell } from '../shell.ts'
import type { Site } from './site.ts'

export const ISSUES = 'https://github.com/hashicorp/consul/issues'
export const WITHOUT_DOCTOR = process.env.PROCONSUL_WITHOUT_DOCTOR === '1'
const WAIT_MS = Number(process.env.PROCONSUL_DOCTOR_WAIT_S ?? 60) * 1000
const DOCTOR_MS_MAX = 15_000
const PAUSE_MS = 500
const NEEDS_ATTENTION = 2
const GOSSIP_KEY = /(?<![\w+/])[A-Za-z0-9+/]{43}=/

export interface Patient extends Site {
  healthy(): Promise<void>
  restore(): Promise<void>
}

export interface Trouble<P> {
  title: string
  /** A public report of this trouble. */
  source?: string
  skip?: string | false
  /** @param terminal the shell in which doctor and its remedy will run */
  cause(patient: P, terminal: Shell): Promise<unknown>
  /** What an operator sees without doctor: a command in the terminal, and its output. */
  symptom: [command: string, output: RegExp]
  /** The machine of the terminal. */
  on: string
  args?: string[]
  /** The first finding. */
  check: string
  summary: RegExp
  /** Does by hand what a remedy in words would say. */
  cure(patient: P, terminal: Shell): Promise<unknown>
  /** Undoes what `restore` does not know of. It runs whether or not the trouble was cured. */
  cleanUp?(patient: P): Promise<unknown>
}

export interface Report {
  Findings: Finding[]
  Advice: Finding[]
  Unchecked: Unchecked[]
}

export interface Examination {
  code: number
  /** Stdout, then stderr. */
  output: string
  report: Report | undefined
}

function firewallUnavailable(): string | false {
  const status = spawnSync('unshare', [
    '--net',
    'iptables',
    '-A',
    'INPUT',
    '-p',
    'udp',
    '--dport',
    '1',
    '-j',
    'DROP',
  ]).status
  return status !== 0 && "needs the kernel's support for iptables"
}

export const skip = machinesUnavailable() || firewallUnavailable()

/** The secrets that the site handed out, those that remedies have added, and the lines of the private keys. */
async function secretsOf(site: Site, machine: string): Promise<string[]> {
  const keys = "grep -hE '^.{64}$' consul-agent-ca-key.pem /etc/consul.d/tls/*-key.pem"
  const tokens = "grep -hoE '[0-9a-f-]{36}' /opt/consul/acl-tokens.json"
  const { stdout } = await site.run(machine, `${keys} || true; ${tokens} || true`)
  return [...site.secrets, ...stdout.split('\n').filter(Boolean)]
}

function parseReport(text: string): Report | undefined {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Runs doctor once, and asserts what holds for every run: it is quick, and prints no secret. */
export async function examine(site: Site, machine: string, terminal: Shell, args: string[] = []): Promise<Examination> {
  const started = performance.now()
  const command = `consul doctor -format=json ${args.join(' ')} >/run/doctor.out 2>/run/doctor.err`
  const code = Number(await terminal.must(`${command} && echo 0 || echo $?`))
  const tookMs = performance.now() - started
  const stdout = await terminal.must('cat /run/doctor.out')
  const output = stdout + (await terminal.must('cat /run/doctor.err'))
  assert.ok(tookMs < DOCTOR_MS_MAX, `doctor took ${Math.round(tookMs)} ms:\n${output}`)
  for (const secret of [...(await secretsOf(site, machine)), 'PRIVATE KEY-----'])
    assert.ok(!output.includes(secret), `doctor printed the secret ${secret}:\n${output}`)
  assert.doesNotMatch(output, GOSSIP_KEY)
  return { code, output, report: parseReport(stdout) }
}

export const isClean = ({ code, report }: Examination) => code === 0 && report?.Findings.length === 0

/** Repeats an examination until it is as expected. */
export async function examineUntil(
  what: string,
  examineOnce: () => Promise<Examination>,
  isExpected: (examination: Examination) => boolean,
): Promise<Examination> {
  for (const end = Date.now() + WAIT_MS; ; await delay(PAUSE_MS)) {
    const examination = await examineOnce()
    if (isExpected(examination)) return examination
    if (Date.now() > end)
      assert.fail(`expected ${what}, but doctor exited with ${examination.code}:\n${examination.output}`)
  }
}

async function treat<P extends Patient>(
  t: TestContext,
  patient: P,
  trouble: Trouble<P>,
  terminal: Shell,
): Promise<void> {
  const { on, args, check, summary } = trouble
  const examineOnce = () => examine(patient, on, terminal, args)
  const namesCause = ({ code, report }: Examination) => {
    const first = report?.Findings[0]
    return code === NEEDS_ATTENTION && first?.Check === check && summary.test(first.Summary)
  }
  const { report } = await examineUntil(`${check} ${summary} as the first finding`, examineOnce, namesCause)
  const { Summary, Commands = [] } = report!.Findings[0]!
  t.diagnostic([Summary, ...Commands.map((command) => `$ ${command}`)].join('\n'))
  if (Commands.length > 0) await terminal.must(Commands.join('\n'))
  else await trouble.cure(patient, terminal)
  await examineUntil(`no finding after ${Commands.join('; ') || 'the cure'}`, examineOnce, isClean)
}

async function treatByHand<P extends Patient>(patient: P, trouble: Trouble<P>, terminal: Shell): Promise<void> {
  const [command, output] = trouble.symptom
  await patient.eventually(`the symptom ${output}`, async () => {
    const printed = await terminal.must(`{ ${command}; } || true`)
    if (!output.test(printed)) throw new Error(printed.slice(-2000))
  })
  await trouble.cure(patient, terminal)
  await patient.healthy()
}

/** Causes a trouble, and sees it diagnosed and cured. The error of a failure includes the agents' logs. */
export async function runTrouble<P extends Patient>(t: TestContext, patient: P, trouble: Trouble<P>): Promise<void> {
  const terminal = patient.logIn(trouble.on)
  try {
    await trouble.cause(patient, terminal)
    await (WITHOUT_DOCTOR ? treatByHand(patient, trouble, terminal) : treat(t, patient, trouble, terminal))
  } catch (error) {
    assert.fail(`${error instanceof Error ? error.message : error}\n${await patient.logs()}`)
  } finally {
    await terminal.close()
  }
}

export const titleOf = ({ check, title }: { check: string; title: string }) => `${check}: ${title}`

/**
 * Defines a test for each trouble. They share a patient, which the first of them starts, and a failed restore replaces.
 */
export function testTroubles<P extends Patient>(
  start: () => Promise<P>,
  troubles: readonly Trouble<NoInfer<P>>[],
): void {
  let shared: P | undefined
  after(() => shared?.stop())
  async function restore(t: TestContext, patient: P, trouble: Trouble<P>): Promise<void> {
    try {
      await trouble.cleanUp?.(patient)
      await patient.restore()
    } catch (error) {
      t.diagnostic(`the machines are replaced, because they could not be restored: ${error}`)
      shared = undefined
      await patient.stop()
    }
  }
  for (const trouble of troubles) {
    test(titleOf(trouble), { skip: skip || trouble.skip }, async (t) => {
      shared ??= await start()
      try {
        await runTrouble(t, shared, trouble)
      } finally {
        await restore(t, shared, trouble)
      }
    })
  }
}
