/** The texts that tell an operator what a take-over will do, and how to undo it. */

import { shellWord } from '../../cli/kv/display.ts'
import { GUARD_FILE } from '../../host/consul-data/stale-guard.ts'
import type { Plan } from './facts.ts'
import { DEFAULT_UNIT, dropInFile, savedExecutable, settingsFile } from './paths.ts'

export function describePlan(plan: Plan): string {
  const { unit, isServer, executable, install, oldDir, newDir, save, hasSystemd } = plan
  const steps = [
    save !== 'nowhere' && `Keep Consul's executable as ${savedExecutable(executable)}.`,
    plan.sharingUnits.length > 0 && `Let ${plan.sharingUnits.join(' and ')} go on running Consul.`,
    plan.movesNewDirAside && `Rename ${newDir}, which has the data of an earlier migration.`,
    plan.consulPid !== undefined &&
      (isServer
        ? 'Wait until the cluster can spare this server, transfer leadership, and stop Consul without leaving.'
        : 'Stop Consul without leaving the cluster.'),
    `Convert ${oldDir} into ${newDir}, and set that in ${settingsFile(unit)}.`,
    `Write ${dropInFile(unit)}.`,
    isServer && `Write ${oldDir}/${GUARD_FILE}, which keeps Consul from starting on its stale data.`,
    install?.how === 'link' && `Make ${executable} a link to ${install.from}.`,
    install?.how === 'copy' && `Copy ${install.from} to ${executable}.`,
    !plan.wasEnabled && `Enable ${unit}.`,
    hasSystemd && `Start ${unit}, and wait until Proconsul is healthy.`,
  ].filter((step) => step !== false)
  const state = plan.consulPid === undefined ? 'which is stopped' : `process ${plan.consulPid}`
  return [
    `${unit} is a Consul ${isServer ? 'server' : 'client agent'}, ${state}. The plan:`,
    ...steps.map((step, at) => `  ${at + 1}. ${step}`),
  ].join('\n')
}

export function wayBack({ unit, isServer }: Plan): string {
  const command = `consul migrate go-back${unit === DEFAULT_UNIT ? '' : ` -unit=${shellWord(unit)}`}`
  if (!isServer) return `To return to Consul: ${command}`
  return `To return this server to Consul while the others run: ${command} -data=empty
To return all servers to the data that Consul had, which loses all later writes: stop all of them, and then run on each: ${command} -data=old`
}
