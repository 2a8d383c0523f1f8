/**
 * What the role ansible-collections/ansible-consul writes with its defaults, at commit 8e1b4d0. The gossip key, which
 * the role generates, is left to the settings. The agent logs to /var/log/consul, and nothing to the journal.
 */
import { readFileSync } from 'node:fs'
import { configText, enableAndStart, type Layout, NEWEST_CONSUL, type Settings, USUAL } from './layout.ts'

const UNIT = `[Unit]
Description=Consul agent
Requires=network-online.target
After=network-online.target

[Service]
User=consul
Group=consul
PIDFile=/run/consul/consul.pid
PermissionsStartOnly=true
ExecStartPre=-/bin/mkdir -m 0750 -p /run/consul
ExecStartPre=/bin/chown -R consul:consul /run/consul
ExecStart=/usr/local/bin/consul agent \\
    -config-file=/etc/consul/config.json \\
    -config-dir=/etc/consul.d \\
    -pid-file=/run/consul/consul.pid
ExecReload=/bin/kill -HUP $MAINPID
KillMode=process
KillSignal=SIGTERM
Restart=on-failure
RestartSec=42s
StandardOutput=null
StandardError=null
Environment=CONSUL_UI_BETA=false
LimitNOFILE=65536
AmbientCapabilities=CAP_NET_BIND_SERVICE

[Install]
WantedBy=multi-user.target
`

const LOCAL = '127.0.0.1'

/** The role's config.json, whose keys depend on the version and on the agent's role. */
function defaults(isServer: boolean): Settings {
  const isOld = NEWEST_CONSUL.version === '1.8.7'
  return {
    datacenter: 'dc1',
    domain: 'consul',
    performance: { raft_multiplier: 1, leave_drain_time: '5s', rpc_hold_timeout: '7s' },
    advertise_addr: LOCAL,
    advertise_addr_wan: LOCAL,
    translate_wan_addrs: false,
    client_addr: LOCAL,
    addresses: { dns: LOCAL, http: LOCAL, https: LOCAL, grpc: LOCAL, ...(!isOld && { grpc_tls: LOCAL }) },
    ports: {
      dns: 8600,
      http: 8500,
      https: -1,
      serf_lan: 8301,
      serf_wan: 8302,
      server: 8300,
      grpc: -1,
      ...(!isOld && { grpc_tls: -1 }),
    },
    raft_protocol: 3,
    data_dir: '/opt/consul',
    log_level: 'INFO',
    log_file: '/var/log/consul/consul.log',
    log_rotate_bytes: 0,
    log_rotate_duration: '24h',
    log_rotate_max_files: 0,
    enable_script_checks: false,
    enable_local_script_checks: false,
    retry_interval: '30s',
    retry_max: 0,
    retry_join: [],
    server: isServer,
    ...(isServer && { bootstrap: false, retry_interval_wan: '30s', retry_max_wan: 0 }),
    ...(isOld ? { ui: true } : { ui_config: { enabled: true } }),
  }
}

export const ANSIBLE: Layout = {
  ...USUAL,
  name: 'ansible-consul',
  unitFile: '/lib/systemd/system/consul.service',
  executable: '/usr/local/bin/consul',
  configDir: '/etc/consul.d',
  configFile: '/etc/consul/config.json',
  dataDir: '/opt/consul',
  async install(machine, settings) {
    await machine.write(this.executable, readFileSync(this.consul.path), '755')
    await machine.write(this.unitFile, UNIT)
    await machine.write(this.configFile, configText({ ...defaults(settings.server === true), ...settings }), '600')
    await machine.sh(`groupadd consul
      useradd --system --gid consul --comment 'Consul user' --create-home consul
      install -d -o consul -g consul -m 700 /etc/consul ${this.configDir} ${this.dataDir}
      install -d -o consul -g consul -m 750 /run/consul /var/log/consul
      chown consul:consul ${this.executable} ${this.configFile}
      install -m 600 /dev/null /etc/consul/.consul_bootstrapped`)
    await enableAndStart(machine, this, settings)
  },
}
