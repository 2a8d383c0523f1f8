/** HashiCorp's package, rebuilt with the paths, unit directives and effects of `.release/linux` in Consul 1.16.4. */
import { readFileSync } from 'node:fs'
import { debianArchive } from '../../../../scripts/package/debian/archive.ts'
import { configText, enableAndStart, type Layout, NEWEST_CONSUL, PACKAGE_FILE, USUAL } from './layout.ts'

const UNIT = `[Unit]
Description=Consul from HashiCorp's package
Requires=network-online.target
After=network-online.target
ConditionFileNotEmpty=/etc/consul.d/consul.hcl

[Service]
Type=notify
EnvironmentFile=-/etc/consul.d/consul.env
User=consul
Group=consul
ExecStart=/usr/bin/consul agent -config-dir=/etc/consul.d/
ExecReload=/bin/kill --signal HUP $MAINPID
KillMode=process
KillSignal=SIGTERM
Restart=on-failure
LimitNOFILE=65536

[Install]
WantedBy=multi-user.target
`

/** A removal disables and stops the agent, an upgrade restarts it, and a purge deletes its user. */
const SCRIPTS = {
  preinst: `#!/bin/sh
getent passwd consul >/dev/null || useradd --system --user-group --shell /bin/false consul
`,
  postinst: `#!/bin/sh
mkdir -p /opt/consul
chown -R consul:consul /opt/consul /etc/consul.d
systemctl daemon-reload || true
`,
  prerm: `#!/bin/sh
[ "$1" = remove ] || exit 0
systemctl disable --no-reload consul.service
systemctl stop consul.service || true
`,
  postrm: `#!/bin/sh
systemctl daemon-reload
[ "$1" != purge ] || userdel consul
[ "$1" != upgrade ] || systemctl try-restart consul.service
exit 0
`,
}

/** Compressing the executable takes seconds. */
let archive: Buffer | undefined

export const HASHICORP_PACKAGE: Layout = {
  ...USUAL,
  name: "HashiCorp's package",
  unitFile: '/usr/lib/systemd/system/consul.service',
  executable: '/usr/bin/consul',
  configDir: '/etc/consul.d',
  configFile: '/etc/consul.d/agent.json',
  dataDir: '/opt/consul',
  isPackage: true,
  async install(machine, settings) {
    archive ??= debianArchive({
      fields: {
        Package: 'consul',
        Version: `${NEWEST_CONSUL.version}-1`,
        Architecture: process.arch === 'x64' ? 'amd64' : process.arch,
        Maintainer: 'Nobody',
        Description: 'Consul',
      },
      files: {
        [this.executable]: readFileSync(NEWEST_CONSUL.path),
        [this.unitFile]: UNIT,
        '/etc/consul.d/consul.env': '',
        '/etc/consul.d/consul.hcl': `data_dir = "${this.dataDir}"\n`,
      },
      control: SCRIPTS,
    })
    await machine.write(PACKAGE_FILE, archive)
    await machine.sh(`dpkg --install ${PACKAGE_FILE}`)
    // Consul notifies systemd only after a join, so a single server must join itself.
    await machine.write(this.configFile, configText({ retry_join: ['127.0.0.1'], ...settings }), '640')
    await machine.sh(`chown consul:consul ${this.configFile}`)
    await enableAndStart(machine, this, settings)
  },
}
