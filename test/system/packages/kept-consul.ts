/** What the tests of both package formats observe of a Consul that the package must leave alone. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { serviceFiles } from '../../../scripts/package/linux/description.ts'
import { CONSUL } from '../../support/process.ts'
import { launcherOf } from '../docs/machines.ts'
import type { Layout } from './layouts/index.ts'
import type { SystemdMachine } from './systemd-machine.ts'

/** The package's files, with the checkout as the executable. */
export const FILES = serviceFiles(launcherOf(CONSUL))
export const SERVER = { server: true, bootstrap_expect: 1, performance: { raft_multiplier: 1 } }
export const MAIN_PID = 'systemctl show --value --property=MainPID consul'

/** @returns the reason to skip, if one of these programs is missing */
export const lacking = (...programs: string[]) =>
  programs.some((name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0) && `needs ${programs.join(', ')}`

type Paths = Pick<Layout, 'unitFile' | 'configDir' | 'configFile' | 'dataDir'>

/** A script that prints the unit, the configuration, the user and whether the service is enabled. */
export const setUpOf = ({ unitFile, configDir, configFile, dataDir }: Paths) => `systemctl is-enabled consul
  systemctl show --property=FragmentPath --property=RefuseManualStop consul
  find ${unitFile} ${configDir} ${configDir}/ ${configFile} -printf '%p %y %l %m %U:%G\\n' -type f -exec md5sum {} ';' | sort
  cat ${dataDir}/node-id`

export async function writeKey({ sh }: SystemdMachine): Promise<void> {
  await sh('until curl -sf -X PUT -d kept 127.0.0.1:8500/v1/kv/key; do sleep 0.1; done')
}

/** Asserts that the service is Consul, and has the key of `writeKey`. */
export async function assertConsulServes({ sh }: SystemdMachine): Promise<void> {
  const version = await sh(`systemctl is-active consul; /proc/$(${MAIN_PID})/exe version`)
  assert.match(version, /^Consul /m)
  assert.doesNotMatch(version, /Proconsul/)
  assert.equal(await sh(`until curl -sf '127.0.0.1:8500/v1/kv/key?raw'; do sleep 0.1; done`), 'kept')
}
