/** What the tests of `consul doctor NAME` share: a resolver that does not forward, and helpers around `explainName`. */
import { execFile } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { delimiter, dirname, resolve } from 'node:path'
import { promisify } from 'node:util'
import { connect } from '../../../src/api/index.ts'
import { explainName, type NameOptions, type NameReport } from '../../../src/tools/doctor/name.ts'
import { MANAGEMENT, type SecuredAgent } from '../../support/secured.ts'

/** Stands for the host's resolver, and gives NXDOMAIN for every name. */
export async function startPlainResolver(): Promise<{ address: string; close(): void }> {
  const socket = createSocket('udp4', (query, from) => {
    query.writeUInt16BE(0x8183, 2)
    socket.send(query, from.port, from.address)
  })
  await once(socket.bind(0, '127.0.0.1'), 'listening')
  return { address: `127.0.0.1:${socket.address().port}`, close: () => socket.close() }
}

export function explainAt(
  agent: SecuredAgent,
  name: string,
  { token = MANAGEMENT, ...options }: { token?: string; resolvers: string[] } & Pick<NameOptions, 'type'>,
): Promise<NameReport> {
  const consul = connect({ address: `http://127.0.0.1:${agent.ports.http}`, token })
  return explainName(consul, name, { ...options, signal: AbortSignal.timeout(60_000) })
}

/** The IDs of the instances, or the name of the node, by reason. */
export const reasonsOf = ({ Explanation }: NameReport) =>
  Object.fromEntries(
    Explanation.Groups.map(({ Reason, Instances }) => [Reason, Instances.map(({ ID, Node }) => ID || Node).sort()]),
  )

/** Runs a finding's commands as printed. @param bin the folder of the `consul` command */
export async function runRemedy(
  agent: SecuredAgent,
  commands: readonly string[] | undefined,
  bin = resolve(import.meta.dirname, '../../../bin'),
): Promise<string> {
  const env = {
    PATH: [bin, dirname(process.execPath), process.env.PATH].join(delimiter),
    CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`,
    CONSUL_HTTP_TOKEN: MANAGEMENT,
  }
  return (await promisify(execFile)('sh', ['-ec', commands!.join('\n')], { env })).stdout
}

export function register(agent: SecuredAgent, Node: string, Service: object, ...Checks: object[]): Promise<unknown> {
  return agent.must('PUT', '/v1/catalog/register', { Node, Address: '10.9.9.9', Service, Checks })
}
