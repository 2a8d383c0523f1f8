/** The files and steps of docs/guides/own-pki.md, for one agent at a time. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { blocksOf, readPage } from '../pages.ts'
import type { Site } from './site.ts'

export const CONFIG_DIR = '-config-dir=/etc/consul.d'
/** Shell commands. A crash saves the seconds that a client agent takes to leave. */
export const CRASH = 'systemctl kill --signal=KILL consul'
export const START = 'systemctl start consul'
/** Starts an agent that may exit, or never become ready. */
export const TRY_START = 'systemctl start --no-block consul'

export function guideFile(name: 'consul.hcl' | 'server.hcl'): string {
  const block = blocksOf(readPage('docs/guides/own-pki.md')).find(({ file }) => file === name)
  return block?.text ?? assert.fail(`the guide has no ${name}`)
}

/** A script that gives the machine a new certificate. @param flags those of `consul tls cert create` */
export function issueCertificate(flags = '-server'): string {
  return `rm -f ./*-consul-[0-9]*.pem
    consul tls cert create ${flags} -additional-dnsname="$(hostname)"
    install -m 600 -o consul -g consul ./*-consul-0.pem /etc/consul.d/tls/agent.pem
    install -m 600 -o consul -g consul ./*-consul-0-key.pem /etc/consul.d/tls/agent-key.pem
    rm ./*-consul-0*.pem`
}

export async function installAgent(site: Site, machine: string, common = guideFile('consul.hcl')): Promise<void> {
  await site.configure(machine, 'consul.hcl', common)
  await site.configure(machine, 'gossip.hcl', `encrypt = "${site.gossipKey}"\n`)
}

/** What tokens grant, as fields of the API. */
export const nodeIdentity = (node: string, datacenter = 'dc1') => ({
  NodeIdentities: [{ NodeName: node, Datacenter: datacenter }],
})
export const serviceIdentity = (service: string) => ({ ServiceIdentities: [{ ServiceName: service }] })
export const DNS_POLICY = { TemplatedPolicies: [{ TemplateName: 'builtin/dns' }] }

export interface Token {
  AccessorID: string
  SecretID: string
}

export function newSecret(site: Site): string {
  const secret = randomUUID()
  site.secrets.add(secret)
  return secret
}

export function createToken(site: Site, fields: object, machine = 'server-1'): Promise<Token> {
  return site.api<Token>(machine, 'PUT', '/v1/acl/token', { SecretID: newSecret(site), ...fields })
}

/** Does what `consul acl set-agent-token` does. The agent may have to wait for the caller's token. */
export function setToken(site: Site, machine: string, kind: string, secret: string): Promise<void> {
  return site.eventually(`the ${kind} token of ${machine}`, () =>
    site.api(machine, 'PUT', `/v1/agent/token/${kind}`, { Token: secret }),
  )
}

/** Waits for a leader, and creates the management token unless it exists. */
export function bootstrapAcls(site: Site, machine: string): Promise<void> {
  return site.eventually(`the management token on ${machine}`, async () => {
    const request = `-X PUT -d '{ "BootstrapSecret": "${site.managementToken}" }'`
    await site.run(machine, `curl -s -m 10 ${request} http://127.0.0.1:8500/v1/acl/bootstrap`)
    await site.api(machine, 'GET', '/v1/acl/token/self')
  })
}

/** Drops the packets that a machine sends to a port, as a firewall on the way would. */
export async function block(
  site: Site,
  from: string,
  protocol: 'tcp' | 'udp',
  port: number,
  to?: string,
): Promise<void> {
  const receivers = to === undefined ? Object.keys(site.addresses).filter((name) => name !== from) : [to]
  const rule = `iptables -A INPUT -s ${site.addresses[from]} -p ${protocol} --dport ${port} -j DROP`
  await Promise.all(receivers.map((name) => site.sh(name, rule)))
}

export async function openFirewalls(site: Site): Promise<void> {
  await Promise.all(Object.keys(site.addresses).map((name) => site.sh(name, 'iptables -F')))
}

/** The files that make an agent what it is, apart from the cluster's state. */
const IDENTITY = 'etc/consul.d opt/consul/acl-tokens.json opt/consul/serf/local.keyring'
const FINGERPRINT = `cd /; { find ${IDENTITY} -type f -exec md5sum {} + 2>/dev/null || true; } | sort`

/** Remembers the agent's configuration, tokens and keyring for `restoreAgent`. */
export async function saveAgent(site: Site, machine: string): Promise<void> {
  await site.sh(machine, `${FINGERPRINT} >/run/saved.md5; tar --ignore-failed-read -cf /run/saved.tar ${IDENTITY}`)
}

/** Makes the agent run with what `saveAgent` saw. It is restarted only if something differs. */
export async function restoreAgent(site: Site, machine: string): Promise<void> {
  await site.sh(
    machine,
    `rm -f /etc/clock-offset
    systemctl kill --signal=CONT consul
    if [ "$(${FINGERPRINT})" != "$(cat /run/saved.md5)" ]; then
      ${CRASH}
      cd /; rm -rf ${IDENTITY}; tar -xf /run/saved.tar
    fi
    ${START}`,
  )
}
