/** What the demo prints once the cluster is ready, for a POSIX shell, or for PowerShell on Windows. */
import { isWindows } from '../../../host/process/platform/os.ts'
import { columnize } from '../../columns.ts'
import { shellWord } from '../../kv/display.ts'
import { urlOf } from './cluster.ts'
import { allNodes, type Nodes, SECONDARY } from './nodes.ts'
import { LOOPBACK } from './ports.ts'
import { FAILOVER_SERVICE, FAILURE_MS, REPLICATED_PREFIX, type Sample } from './samples.ts'

export const ENV_FILE = isWindows ? 'env.ps1' : 'env'

const quoted = (text: string) => (isWindows ? `'${text.replaceAll("'", "''")}'` : shellWord(text))

export const killCommand = (pid: number): string => (isWindows ? `taskkill /F /PID ${pid}` : `kill -9 ${pid}`)

/** A script that points the `consul` command at the client agent. */
export function envScript({ client }: Nodes, files: { caFile: string; tokenFile: string }): string {
  const variables = {
    CONSUL_HTTP_ADDR: urlOf(client),
    CONSUL_GRPC_ADDR: `${LOOPBACK}:${client.ports.grpc}`,
    CONSUL_CACERT: files.caFile,
    CONSUL_HTTP_TOKEN_FILE: files.tokenFile,
  }
  const prefix = isWindows ? '$env:' : 'export '
  return Object.entries(variables)
    .map(([name, value]) => `${prefix}${name}=${quoted(value)}\n`)
    .join('')
}

export interface ReadyCluster {
  nodes: Nodes
  samples: readonly Sample[]
  token: string
  envFile: string
  hasKeyboard: boolean
}

const commandLines = (commands: string[][]) => commands.map((parts) => `    ${parts.join('  ')}`).join('\n')

function sitesInstructions({ client }: Nodes, samples: readonly Sample[]): string {
  const { name, id, port } = samples.find((each) => each.name === FAILOVER_SERVICE && !each.isRemote)!
  const lookup = `dig +short @${LOOPBACK} -p ${client.ports.dns} ${name}.service.consul SRV`
  const commands = [
    [lookup, `# ${id} in dc1`],
    [`curl -X PUT http://${LOOPBACK}:${port}/fail`],
    ['sleep 5'],
    [lookup, `# the instance in ${SECONDARY}, until ${id} has recovered`],
  ]
  const copying = [
    [`consul kv put ${REPLICATED_PREFIX}color blue`],
    ['sleep 1'],
    [`consul kv get -datacenter=${SECONDARY} ${REPLICATED_PREFIX}color`],
    ['consul kv replicate', '# the state and lag of each copy'],
  ]
  return `
Watch a lookup fail over to the datacenter ${SECONDARY}:

${commandLines(commands)}

Write a key once, and read it in both datacenters:

${commandLines(copying)}
`
}

export function instructions({ nodes, samples, token, envFile, hasKeyboard }: ReadyCluster): string {
  const { client } = nodes
  const { name, id, port } = samples[0]!
  const agents = allNodes(nodes).map((node) => [node.name, urlOf(node), node.logFile])
  const indented = (rows: string[][]) => columnize(rows).replaceAll(/^/gm, '    ')
  const commands = [
    [`. ${quoted(envFile)}`, "# sets the agent's address and the token"],
    ['consul members'],
    ['consul cluster nodes'],
    ['consul kv put greeting hello'],
    [`dig @${LOOPBACK} -p ${client.ports.dns} ${name}.service.consul SRV`],
    [`curl -X PUT http://${LOOPBACK}:${port}/fail`, `# takes ${id} out of DNS for ${FAILURE_MS / 1000} s`],
  ]
  return `
The cluster is ready, with TLS, encrypted gossip, and ACLs that deny by default.

${indented([['Agent', 'API', 'Log'], ...agents])}

Open the UI at ${urlOf(client)}/ui/ and log in with this token: ${token}

Try these in another terminal:

${commandLines(commands)}
${nodes.remote === undefined ? '' : sitesInstructions(nodes, samples)}
${hasKeyboard ? 'Press Enter to kill the leader' : 'Kill the leader'} and watch the election. Press Ctrl-C to stop the demo.
`
}
