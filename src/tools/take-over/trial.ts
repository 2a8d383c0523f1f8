/**
 * Runs the check of `consul restart` (cli/agent/restart-check.ts) as the service would run Proconsul: with its user,
 * environment, limits and sandbox. That finds an unreadable key or a forbidden system call while Consul still runs.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { attempt } from '../../base/attempt.ts'
import { CHECK_FLAG } from '../../cli/agent/check-flag.ts'
import { CHECK_PASSED, type CheckRequest } from '../../cli/agent/restart-request.ts'
import { ANY_IPV4 } from '../../host/net/wildcard.ts'
import { HANDOVER_FORMAT } from '../../host/process/handover.ts'
import { encodeHandover } from '../../host/process/handover-encoding.ts'
import { RESTART_CHECK_MS } from '../../model/cluster/restart.ts'
import type { Launch, Plan, Service } from './facts.ts'
import { recentLog, systemctl } from './systemd.ts'
import { directive, serviceDirectives } from './unit-file.ts'
import { keepingOwners, trialUnitText } from './unit-texts.ts'

interface Trial {
  plan: Plan
  service: Service
  launch: Launch
  config: RuntimeConfig
  /** Proconsul's executable, and an empty data directory. */
  program: string
  dataDir: string
}

/** @returns why Proconsul would not start */
export async function trialFailure({
  plan,
  service,
  launch,
  config,
  program,
  dataDir,
}: Trial): Promise<string | undefined> {
  // systemd loads a unit with a new name without a reload.
  const unit = `proconsul-trial-${process.pid}.service`
  const folder = mkdtempSync('/run/proconsul-trial-')
  const [unitFile, input, output] = [`/run/systemd/system/${unit}`, `${folder}/input`, `${folder}/output`]
  const heldPorts = plan.consulPid === undefined ? [] : Object.values(config.ports)
  const request: CheckRequest = {
    format: HANDOVER_FORMAT,
    identity: {},
    given: undefined,
    // These ports are in use, but no listener is handed over, so the permission to bind them is still checked.
    listeners: heldPorts.map((port) => ({
      fd: -1,
      network: 'stream',
      requested: { host: '', port: 0 },
      bound: { host: ANY_IPV4, port },
    })),
  }
  const introToken = launch.env.CONSUL_INTRO_TOKEN
  const fromScript = () => [
    directive('User', plan.owner.uid),
    directive('Group', plan.owner.gid),
    directive('SupplementaryGroups', ...(plan.owner.groups ?? [])),
    ...keepingOwners(service.directives),
    directive('WorkingDirectory', launch.workingDirectory),
    directive('Environment', `CONSUL_INTRO_TOKEN=${introToken ?? ''}`),
  ]
  const overrides = [
    ...(launch.isWrapped ? fromScript() : []),
    // The launcher of the npm package would otherwise leave a cache in the user's home.
    directive('Environment', 'XDG_CACHE_HOME=/dev/null'),
    directive('StandardInput', `file:${input}`),
    directive('StandardOutput', `file:${output}`),
    `TimeoutStartSec=${RESTART_CHECK_MS / 1000}`,
  ]
  const directives = [...service.directives, ...serviceDirectives([plan.dropIn])]
  const command = [program, 'agent', CHECK_FLAG, ...launch.args, `-hcl=data_dir = ${JSON.stringify(dataDir)}`]
  const startedAt = Date.now()
  try {
    writeFileSync(input, encodeHandover(request))
    writeFileSync(output, '')
    // The arguments may contain the gossip key.
    writeFileSync(unitFile, trialUnitText(directives, overrides, command), { mode: 0o600 })
    await attemptStart(unit)
    const printed = attempt(() => readFileSync(output, 'utf8').trim()) ?? ''
    if (printed.includes(CHECK_PASSED)) return undefined
    const reason = printed.replace(/^the installed version could not take over: /, '')
    return reason || (await recentLog(unit, startedAt)) || 'it ended without any output'
  } finally {
    for (const path of [unitFile, folder]) rmSync(path, { recursive: true, force: true })
  }
}

async function attemptStart(unit: string): Promise<void> {
  await systemctl('start', unit).catch(() => systemctl('reset-failed', unit).catch(() => ''))
}
