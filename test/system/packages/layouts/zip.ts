/** The executable from Consul's zip file, with a unit that the operator wrote. No package owns any of the files. */
import { readFileSync } from 'node:fs'
import { configText, enableAndStart, type Layout, USUAL } from './layout.ts'

/** The agent runs as `consul`, and its configuration names the data directory. */
export const ZIP_IN_USR_LOCAL: Layout = {
  ...USUAL,
  name: 'the zip in /usr/local/bin',
  unitFile: '/etc/systemd/system/consul.service',
  executable: '/usr/local/bin/consul',
  configDir: '/etc/consul.d',
  configFile: '/etc/consul.d/agent.json',
  dataDir: '/opt/consul',
  async install(machine, settings) {
    const unit = `[Unit]
Description=Consul
Requires=network-online.target
After=network-online.target
ConditionFileNotEmpty=${this.configFile}

[Service]
User=consul
Group=consul
ExecStart=${this.executable} agent -config-dir=${this.configDir}/
ExecReload=${this.executable} reload
KillMode=process
Restart=on-failure
LimitNOFILE=65536

[Install]
WantedBy=multi-user.target
`
    await machine.write(this.executable, readFileSync(this.consul.path), '755')
    await machine.write(this.unitFile, unit)
    await machine.write(this.configFile, configText({ data_dir: this.dataDir, ...settings }), '640')
    await machine.sh(`useradd --system --user-group --home-dir ${this.configDir} --shell /bin/false consul
      mkdir ${this.dataDir}
      chown -R consul:consul ${this.dataDir} ${this.configDir}`)
    await enableAndStart(machine, this, settings)
  },
}

/** The executable and the unit are where a package puts its own. The agent runs as root, with `-data-dir`. */
export const ZIP_IN_USR_BIN: Layout = {
  ...USUAL,
  name: 'the zip in /usr/bin',
  unitFile: '/lib/systemd/system/consul.service',
  executable: '/usr/bin/consul',
  configDir: '/etc/consul',
  configFile: '/etc/consul/config.json',
  dataDir: '/var/consul',
  user: 'root',
  group: 'root',
  async install(machine, settings) {
    const unit = `[Unit]
Description=Consul
After=network.target

[Service]
ExecStart=${this.executable} agent -config-dir ${this.configDir} -data-dir ${this.dataDir}
ExecReload=/bin/kill -HUP $MAINPID
KillSignal=SIGINT
Restart=always

[Install]
WantedBy=multi-user.target
`
    await machine.write(this.executable, readFileSync(this.consul.path), '755')
    await machine.write(this.unitFile, unit)
    await machine.write(this.configFile, configText(settings), '600')
    await enableAndStart(machine, this, settings)
  },
}
