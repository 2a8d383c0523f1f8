/**
 * Debian's own package, of Consul 1.8.7. Its flags come from `DAEMON_ARGS` in /etc/default/consul, so no configuration
 * file names the data directory. Its unit stops the agent with SIGINT, and has `ProtectSystem=full` and `PrivateTmp`.
 * A removal masks the unit without stopping it, and a purge deletes the user and the data directory.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../../../support/process.ts'
import { installed, needs } from '../../../support/programs.ts'
import { NO_CONSUL } from '../../../support/real-consul.ts'
import { CONSUL_1_8, configText, enableAndStart, type Layout, PACKAGE_FILE, USUAL } from './layout.ts'

const DOWNLOADS = installed('consul-deb')
/** The tests' package runs the checkout, which `PrivateTmp` would hide there. */
const IS_CHECKOUT_IN_TMP = /^(\/var)?\/tmp\//.test(ROOT)
const CHECKOUT_DROP_IN = '/lib/systemd/system/consul.service.d/checkout.conf'

function downloaded(name: string): Buffer {
  const file = readdirSync(DOWNLOADS!).find((each) => each.startsWith(`${name}_`))
  return readFileSync(join(DOWNLOADS!, file!))
}

export const DEBIAN_PACKAGE: Layout = {
  ...USUAL,
  name: "Debian's package",
  missing: DOWNLOADS === undefined ? needs('consul-deb') : NO_CONSUL,
  consul: CONSUL_1_8,
  unitFile: '/lib/systemd/system/consul.service',
  executable: '/usr/bin/consul',
  configDir: '/etc/consul.d',
  configFile: '/etc/consul.d/agent.json',
  dataDir: '/var/lib/consul',
  isPackage: true,
  async install(machine, settings) {
    if (IS_CHECKOUT_IN_TMP) await machine.write(CHECKOUT_DROP_IN, `[Service]\nBindReadOnlyPaths=${ROOT}\n`)
    await machine.write('/var/cache/pipexec.deb', downloaded('pipexec'))
    await machine.write(PACKAGE_FILE, downloaded('consul'))
    await machine.sh(`dpkg --install /var/cache/pipexec.deb ${PACKAGE_FILE}`)
    await machine.write(this.configFile, configText(settings))
    await enableAndStart(machine, this, settings)
  },
}
