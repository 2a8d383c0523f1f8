/** Clients in Go, Python and Java that write on kept-alive connections, over HTTP and over HTTPS. */
import assert from 'node:assert/strict'
import { delimiter, join } from 'node:path'
import type { EnrolledCluster, Machine } from '../../support/enrolled.ts'
import { Launched } from '../../support/launch.ts'
import { runCommand } from '../../support/process.ts'
import { GO_CLIENT, GO_OFFLINE, installed, NO_GO, needs, SPRING_RELEASES } from '../../support/programs.ts'

const PYTHONPATH = installed('python-consul', 'usr/lib/python3/dist-packages')
const JARS = installed('spring', SPRING_RELEASES[0]!.consul)
export const NO_CLIENTS = NO_GO || (!PYTHONPATH && needs('python-consul')) || (!JARS && needs('spring'))

const source = (name: string) => join(import.meta.dirname, 'clients', name)

async function run(command: string, args: string[], options: Parameters<typeof runCommand>[1] = {}): Promise<void> {
  const { code, stdout, stderr } = await runCommand(args, { command, ...options })
  assert.equal(code, 0, stdout + stderr)
}

export async function startClients(cluster: EnrolledCluster, at: { http: Machine; https: Machine }) {
  const { root, token } = cluster
  const [goWriter, trustStore] = [join(root, 'writer'), join(root, 'trust.p12')]
  const ca = join(at.https.configDir, 'cluster/ca.pem')
  const classPath = [root, join(JARS!, '*')].join(delimiter)
  const go: Record<string, string> = GO_OFFLINE
  await run('go', ['build', '-o', goWriter, source('writer.go')], { cwd: join(go.GOMODCACHE!, GO_CLIENT), env: go })
  await run('javac', ['-cp', classPath, '-d', root, source('Writer.java')])
  await run('keytool', ['-importcert', '-noprompt', '-file', ca, '-keystore', trustStore, '-storepass', 'changeit'])
  const java = [
    ...['-XX:TieredStopAtLevel=1', '-cp', classPath, `-Dlogback.configurationFile=${source('logback.xml')}`],
    ...[`-Djavax.net.ssl.trustStore=${trustStore}`, '-Djavax.net.ssl.trustStorePassword=changeit', 'Writer'],
  ]
  const clients = new Map<string, Launched>()
  for (const scheme of ['http', 'https'] as const) {
    const [url, port] = [`${scheme}://127.0.0.1`, String(at[scheme].ports[scheme])]
    const env = { PATH: process.env.PATH, CONSUL_HTTP_TOKEN: token, PYTHONPATH, PYTHONDONTWRITEBYTECODE: '1' }
    const goEnv = { ...env, CONSUL_HTTP_ADDR: `${url}:${port}`, CONSUL_CACERT: ca }
    clients.set(`Go, ${scheme}`, new Launched(goWriter, [], { env: goEnv }))
    clients.set(`Python, ${scheme}`, new Launched('/usr/bin/python3', [source('writer.py'), scheme, port, ca], { env }))
    clients.set(`Java, ${scheme}`, new Launched('java', [...java, url, port], { env }))
  }
  return clients
}
