/**
 * What the module voxpupuli/puppet-consul writes with its defaults, at commit e88b1ce. The executable is a symbolic link
 * into the data directory, where the module unpacks the zip file as root.
 */
import { readFileSync } from 'node:fs'
import { configText, enableAndStart, type Layout, USUAL } from './layout.ts'

const unit = (type: 'simple' | 'notify') => `[Unit]
Description=Consul Agent
After=network-online.target
Wants=network-online.target

[Service]
Type=${type}
User=consul
Group=consul
ExecStart=/usr/local/bin/consul agent \\
  -config-dir /etc/consul
ExecReload=/bin/kill -HUP $MAINPID
Restart=on-failure
LimitNOFILE=131072

[Install]
WantedBy=multi-user.target
`

export const PUPPET: Layout = {
  ...USUAL,
  name: 'puppet-consul',
  unitFile: '/etc/systemd/system/consul.service',
  executable: '/usr/local/bin/consul',
  configDir: '/etc/consul',
  configFile: '/etc/consul/config.json',
  dataDir: '/opt/consul',
  async install(machine, settings) {
    const unpacked = `${this.dataDir}/archives/consul-${this.consul.version}`
    const joinsSeveral = Array.isArray(settings.retry_join) && settings.retry_join.length >= 2
    await machine.write(`${unpacked}/consul`, readFileSync(this.consul.path), '555')
    // Only the name of the downloaded file matters here.
    await machine.write(`${unpacked}.zip`, '')
    await machine.write(this.unitFile, unit(joinsSeveral ? 'notify' : 'simple'), '444')
    await machine.write(this.configFile, configText({ data_dir: this.dataDir, ...settings }), '664')
    await machine.sh(`groupadd --system consul
      useradd --system --gid consul --shell /usr/sbin/nologin consul
      chown consul:consul ${this.dataDir} ${this.configDir} ${this.configFile}
      chmod 555 ${this.dataDir}/archives ${unpacked}
      ln -s ${unpacked}/consul ${this.executable}`)
    await enableAndStart(machine, this, settings)
  },
}
