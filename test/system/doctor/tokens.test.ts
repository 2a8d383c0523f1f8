/** `consul doctor` for troubles of the caller's address and token, of the agent's tokens, and of policies. */
import {
  CRASH,
  createToken,
  DNS_POLICY,
  nodeIdentity,
  START,
  serviceIdentity,
  setToken,
  type Token,
} from '../../support/doctor/agents.ts'
import { type Cluster, startCluster } from '../../support/doctor/cluster.ts'
import { ISSUES, testTroubles } from '../../support/doctor/table.ts'
import type { Shell } from '../../support/shell.ts'

const LOG = 'journalctl -u consul'
const LOOK_UP = 'dig @127.0.0.1 -p 8600 web.service.consul'
const CA = 'CONSUL_CACERT=$PWD/consul-agent-ca.pem'
const API_FILE = '/etc/consul.d/api.hcl'

const remove = (cluster: Cluster, { AccessorID }: Token) =>
  cluster.api('server-1', 'DELETE', `/v1/acl/token/${AccessorID}`)

const useManagementToken = ({ managementToken }: Cluster, terminal: Shell) =>
  terminal.must(`export CONSUL_HTTP_TOKEN=${managementToken}`)

async function giveNewToken(cluster: Cluster, machine: string, kind: string, fields: object): Promise<Token> {
  const token = await createToken(cluster, fields)
  await setToken(cluster, machine, kind, token.SecretID)
  return token
}

/** Defines the service `api` in a file of `web-1`. */
async function defineApi(cluster: Cluster, token: string): Promise<void> {
  await cluster.configure('web-1', 'api.hcl', `service {\n  name = "api"\n  port = 9090\n  token = "${token}"\n}\n`)
  await cluster.sh('web-1', 'consul reload')
}

async function defineApiWithToken(cluster: Cluster): Promise<Token> {
  const token = await createToken(cluster, serviceIdentity('api'))
  await defineApi(cluster, token.SecretID)
  await cluster.shows('web-1', 'consul catalog services', /^api$/m)
  return token
}

const removeApi = (cluster: Cluster) => cluster.sh('web-1', `rm -f ${API_FILE}; consul reload`)

testTroubles(startCluster, [
  {
    title: 'the caller sends HTTP to the HTTPS port',
    source: 'https://github.com/AcalephStorage/consul-alerts/issues/277',
    cause: (_, terminal) => terminal.must(`export CONSUL_HTTP_ADDR=server-1:8501 ${CA}`),
    symptom: ['consul members', /HTTP request to an HTTPS server/],
    on: 'server-1',
    check: 'address',
    summary: /HTTPS/i,
    cure: (_, terminal) => terminal.must('export CONSUL_HTTP_ADDR=https://server-1:8501'),
  },
  {
    title: 'the caller lacks CONSUL_CACERT',
    source: 'https://github.com/hashicorp/envconsul/issues/65',
    cause: (_, terminal) => terminal.must('export CONSUL_HTTP_ADDR=https://server-1:8501'),
    symptom: ['consul members', /signed by unknown authority/],
    on: 'server-1',
    check: 'address',
    summary: /CA|authority|trust/,
    cure: (_, terminal) => terminal.must(`export ${CA}`),
  },
  {
    title: "the caller's token was deleted",
    async cause(cluster, terminal) {
      const token = await createToken(cluster, { Policies: [{ Name: 'global-management' }] })
      await remove(cluster, token)
      await terminal.must(`export CONSUL_HTTP_TOKEN=${token.SecretID}`)
    },
    symptom: ['consul members', /ACL not found/],
    on: 'web-1',
    check: 'caller-token',
    summary: /token/i,
    cure: useManagementToken,
  },
  {
    title: 'the caller sends the accessor ID instead of the secret',
    source: `${ISSUES}/12664`,
    async cause(cluster, terminal) {
      const { AccessorID } = await cluster.api<Token>('server-1', 'GET', '/v1/acl/token/self')
      await terminal.must(`export CONSUL_HTTP_TOKEN=${AccessorID}`)
    },
    symptom: ['consul members', /ACL not found/],
    on: 'web-1',
    check: 'caller-token',
    summary: /token/i,
    cure: useManagementToken,
  },
  {
    title: 'a server has no agent token',
    source: `${ISSUES}/18815`,
    cause: (cluster) => setToken(cluster, 'server-3', 'agent', ''),
    symptom: [LOG, /blocked by ACLs/],
    on: 'server-3',
    check: 'agent-token',
    summary: /token/i,
    cure: (cluster) => giveNewToken(cluster, 'server-3', 'agent', nodeIdentity('server-3')),
    cleanUp: (cluster) => setToken(cluster, 'server-3', 'agent', cluster.tokens['server-3']!),
  },
  {
    title: "the agent's token was deleted",
    source: `${ISSUES}/22408`,
    cause: async (cluster) => remove(cluster, await giveNewToken(cluster, 'web-1', 'agent', nodeIdentity('web-1'))),
    symptom: [LOG, /ACL not found/],
    on: 'web-1',
    check: 'agent-token',
    summary: /token/i,
    cure: (cluster) => giveNewToken(cluster, 'web-1', 'agent', nodeIdentity('web-1')),
  },
  {
    title: "the agent's token has the identity of another node",
    source: `${ISSUES}/6221`,
    cause: (cluster) => setToken(cluster, 'web-1', 'agent', cluster.tokens['web-2']!),
    symptom: [LOG, /blocked by ACLs/],
    on: 'web-1',
    check: 'agent-token',
    summary: /web-1|node:write/,
    cure: (cluster) => giveNewToken(cluster, 'web-1', 'agent', nodeIdentity('web-1')),
  },
  {
    title: 'there is no DNS token',
    source: `${ISSUES}/10723`,
    cause: (cluster) => cluster.sh('web-1', `sed -i '/^ *dns /d' /etc/consul.d/client.hcl; ${CRASH}; ${START}`),
    symptom: [LOOK_UP, /NXDOMAIN/],
    on: 'web-1',
    check: 'dns-token',
    summary: /DNS/i,
    cure: (cluster) => giveNewToken(cluster, 'web-1', 'dns', DNS_POLICY),
  },
  {
    title: 'the DNS token lacks node:read',
    source: `${ISSUES}/3015`,
    async cause(cluster) {
      await cluster.sh(
        'web-1',
        `consul acl policy create -name=services -rules='service_prefix "" { policy = "read" }'`,
      )
      await giveNewToken(cluster, 'web-1', 'dns', { Policies: [{ Name: 'services' }] })
    },
    symptom: [LOOK_UP, /NXDOMAIN/],
    on: 'web-1',
    check: 'dns-token',
    summary: /DNS|node:read/i,
    cure: (cluster) => giveNewToken(cluster, 'web-1', 'dns', DNS_POLICY),
  },
  {
    title: 'a service in a file has no token',
    source: `${ISSUES}/4478`,
    cause: (cluster) => defineApi(cluster, ''),
    symptom: [LOG, /Service registration blocked by ACLs/],
    on: 'web-1',
    check: 'service-token',
    summary: /api/,
    cure: defineApiWithToken,
    cleanUp: removeApi,
  },
  {
    title: "a service's token was deleted",
    async cause(cluster) {
      const token = await defineApiWithToken(cluster)
      await remove(cluster, token)
      // The agent notices it with the next change of the service.
      await cluster.sh('web-1', `sed -i s/9090/9091/ ${API_FILE}; consul reload`)
    },
    symptom: [LOG, /api.*ACL not found|ACL not found.*api|blocked by ACLs.*api/],
    on: 'web-1',
    check: 'service-token',
    summary: /api/,
    cure: defineApiWithToken,
    cleanUp: removeApi,
  },
  {
    title: 'a policy has a misspelled rule',
    source: `${ISSUES}/11352`,
    cause: (cluster) =>
      cluster.sh(
        'web-1',
        `consul acl policy create -name=app -rules='service "app" { policy = "write" intention = "write" }'`,
      ),
    symptom: ['consul acl policy read -name=app', /intention =/],
    on: 'web-1',
    check: 'policy',
    summary: /app|intention/,
    cure: (cluster) =>
      cluster.sh('web-1', `consul acl policy update -name=app -rules='key_prefix "app/" { policy = "read" }'`),
    cleanUp: (cluster) => cluster.sh('web-1', 'consul acl policy delete -name=app'),
  },
])
