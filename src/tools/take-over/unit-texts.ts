/** The texts of the drop-ins and the settings file that a take-over writes, and of its trial unit. */
import { POSIX_SHELL } from '../../host/process/platform/commands.ts'
import { savedExecutable, settingsFile } from './paths.ts'
import { type Directive, directive, splitWords, valuesOf, withoutSpecifiers } from './unit-file.ts'

/** The first version of systemd with `RestartKillSignal`. */
const RESTART_SIGNAL_VERSION = 244
/** With any of these, the new data directory may be read-only for the service. */
const FILE_SANDBOX = ['ProtectSystem', 'ProtectHome', 'ReadOnlyPaths', 'ReadOnlyDirectories']
/** The directives that say how a service is started, supervised and stopped, and not what it may do. */
const SUPERVISION =
  /^(Exec(Condition|Start|Reload|Stop)|Restart|Timeout|Watchdog|Standard|Success|Failure|StartLimit|Kill)|^(Type|PIDFile|BusName|NotifyAccess|RemainAfterExit|RuntimeMaxSec|Sockets)$/
/** systemd gives these directories, with all that is in them, to the user of each unit that names them. */
const OWNED_DIRECTORIES = {
  StateDirectory: '/var/lib',
  LogsDirectory: '/var/log',
  CacheDirectory: '/var/cache',
  RuntimeDirectory: '/run',
}
const DATA_DIR_VARIABLE = 'PROCONSUL_DATA_DIR'

const lines = (...parts: readonly (string | false)[]) => `${parts.filter((part) => part !== false).join('\n')}\n`

const hasFileSandbox = (directives: readonly Directive[]) =>
  FILE_SANDBOX.some((key) => valuesOf(directives, key).length > 0)

export interface Adaptation {
  unit: string
  directives: readonly Directive[]
  executable: string
  newDir: string
  /** The unit fails unless its executable is Proconsul. */
  refusesConsul: boolean
  /** The agent is the unit's main process, and so gets its signals. */
  isMainProcess: boolean
  needsPortCapability: boolean
  systemdVersion: number
}

export function dropInText(adaptation: Adaptation): string {
  const { unit, directives, executable, newDir, refusesConsul, isMainProcess, systemdVersion } = adaptation
  const restartsBySignal = isMainProcess && systemdVersion >= RESTART_SIGNAL_VERSION
  const refusal =
    'This server runs Proconsul now, and Consul would vote with stale data. See: consul migrate go-back -h'
  // Only the shell's own commands, since the unit may have any PATH.
  const guard = `case $("$0" version) in *Proconsul*) ;; *) echo '${refusal}' >&2; exit 1 ;; esac`
  return lines(
    '# Written by "consul migrate take-over", and removed by "consul migrate go-back".',
    '[Unit]',
    directive('RequiresMountsFor', newDir),
    '[Service]',
    directive('EnvironmentFile', `-${settingsFile(unit)}`),
    refusesConsul && directive('ExecStartPre', POSIX_SHELL, '-c', guard, executable),
    hasFileSandbox(directives) && directive('ReadWritePaths', `-${newDir}`),
    adaptation.needsPortCapability && 'AmbientCapabilities=CAP_NET_BIND_SERVICE',
    restartsBySignal &&
      '# A restart does not leave the cluster.\nRestartKillSignal=SIGSTKFLT\nSuccessExitStatus=SIGSTKFLT',
    isMainProcess && '# A reload ends a program that has only just started.\nRestartForceExitStatus=SIGHUP',
  )
}

export function pinText(executable: string): string {
  return lines(
    '# The service runs Consul until "consul migrate take-over".',
    '[Service]',
    // Not read-only, since the unit may run setcap on the file.
    directive('BindPaths', savedExecutable(executable), executable),
  )
}

/**
 * Lets the agent be killed without a restart, a failure handler or a stop of the units that require it. Nothing can
 * start the service for as long as the process `holder` exists.
 */
export function holdText(holder: number): string {
  return lines(
    '[Unit]',
    `AssertPathExists=!/proc/${holder}`,
    '[Service]',
    'ExecStop=',
    'RemainAfterExit=no',
    'SuccessExitStatus=SIGKILL',
    'RestartPreventExitStatus=SIGKILL',
  )
}

/**
 * A unit that runs one command with the user, environment, limits and sandbox of a service.
 * @param overrides directives that follow those of the service
 */
export function trialUnitText(
  directives: readonly Directive[],
  overrides: readonly string[],
  command: readonly string[],
): string {
  return lines(
    '[Unit]',
    'Description=Trial start of Proconsul',
    '[Service]',
    directives
      .filter(([key]) => !SUPERVISION.test(key))
      .map(([key, value]) => `${key}=${value}`)
      .join('\n'),
    'Type=oneshot',
    // The running Consul uses that directory.
    'RuntimeDirectoryPreserve=yes',
    `UnsetEnvironment=${DATA_DIR_VARIABLE}`,
    overrides.join('\n'),
    directive('ExecStart', ...command),
  )
}

/** The overrides with which a unit of another user can write the service's directories, and leaves their owner. */
export function keepingOwners(directives: readonly Directive[]): string[] {
  return Object.entries(OWNED_DIRECTORIES).flatMap(([key, parent]) => {
    const words = valuesOf(directives, key).flatMap((value) => splitWords(withoutSpecifiers(value) ?? value))
    // The name of a link may follow a colon.
    const paths = words.map((word) => `-${parent}/${word.split(':')[0]}`)
    if (paths.length === 0) return []
    return hasFileSandbox(directives)
      ? [`${key}=`, ...paths.map((path) => directive('ReadWritePaths', path))]
      : [`${key}=`]
  })
}

/** Removes the new data directory from the settings file, and keeps what the operator has added. */
export function withoutDataDir(settings: string): string {
  return settings
    .replaceAll(/^PROCONSUL_DATA_DIR=.*\n?/gm, '')
    .replaceAll(/^(PROCONSUL_ARGS=["']?)-data-dir=[^\s"']+ ?/gm, '$1')
    .replaceAll(/^PROCONSUL_ARGS=$\n?/gm, '')
}

/** The packaged unit passes `PROCONSUL_ARGS` to the agent. Any other needs the variable. */
export function withDataDir(settings: string, dataDir: string, isPackagedUnit: boolean): string {
  const rest = withoutDataDir(settings)
  const asFlag = isPackagedUnit && !/^PROCONSUL_ARGS=/m.test(rest) && /^[\w/.-]+$/.test(dataDir)
  return lines(
    rest !== '' && rest.replace(/\n$/, ''),
    asFlag ? `PROCONSUL_ARGS=-data-dir=${dataDir}` : `${DATA_DIR_VARIABLE}="${dataDir.replaceAll(/["\\`$]/g, '\\$&')}"`,
  )
}
