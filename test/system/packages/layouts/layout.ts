/** What a way of installing Consul consists of, and the steps that all ways share. */
import { NO_CONSUL, realConsul } from '../../../support/real-consul.ts'
import type { SystemdMachine } from '../systemd-machine.ts'

/** Keys of Consul's configuration. Each replaces the layout's own key of that name as a whole. */
export type Settings = Record<string, unknown>

/** An executable of Consul on this system. */
export interface Release {
  version: '1.16.4' | '1.8.7'
  path: string
}

export interface Layout {
  name: string
  /** Why it cannot be installed here, for the `skip` option of tests. */
  missing: string | false
  /** The Consul that it runs, as an executable on this system, for example for its peers. */
  consul: Release
  unit: string
  unitFile: string
  /** As `ExecStart` names it. It may be a symbolic link. */
  executable: string
  /** The `-config-dir`. */
  configDir: string
  /** The file that gets the settings. */
  configFile: string
  dataDir: string
  user: string
  group: string
  /** Whether the package `consul` owns the executable and the unit. Its file stays at `PACKAGE_FILE`. */
  isPackage: boolean
  /**
   * Installs, configures, enables and starts Consul on 127.0.0.1, and waits until its HTTP API answers. It is a client
   * agent, unless the settings have `server: true`.
   */
  install(machine: SystemdMachine, settings: Settings): Promise<void>
}

/** Where a layout leaves Consul's package on the machine, for the way back. */
export const PACKAGE_FILE = '/var/cache/consul.deb'

export const CONSUL_1_8: Release = { version: '1.8.7', path: realConsul() ?? '' }
/** The newest that is available. */
export const NEWEST_CONSUL: Release = process.env.REAL_CONSUL_1_16
  ? { version: '1.16.4', path: process.env.REAL_CONSUL_1_16 }
  : CONSUL_1_8

/** The fields in which most layouts agree. */
export const USUAL = {
  missing: NEWEST_CONSUL.path === '' && NO_CONSUL,
  consul: NEWEST_CONSUL,
  unit: 'consul.service',
  user: 'consul',
  group: 'consul',
  isPackage: false,
}

/** The text of a configuration file. Consul would find no private address to bind, and would look for updates. */
export function configText(settings: Settings): string {
  return `${JSON.stringify({ bind_addr: '127.0.0.1', disable_update_check: true, ...settings }, null, 2)}\n`
}

export async function enableAndStart(machine: SystemdMachine, { unit }: Layout, settings: Settings): Promise<void> {
  const port = (settings.ports as { http?: number } | undefined)?.http ?? 8500
  await machine.sh(`systemctl daemon-reload; systemctl enable --now ${unit}`)
  if (port > 0) await machine.sh(`until curl -s http://127.0.0.1:${port}/v1/status/leader; do sleep 0.1; done`)
}
