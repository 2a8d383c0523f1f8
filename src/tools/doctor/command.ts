/** `consul doctor`: finds out what is wrong with an agent and its datacenter, or why a DNS name has its answer. */

import { silentLog } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { withoutPassword } from '../../base/text/without-password.ts'
import { agentClient } from '../../cli/client.ts'
import { command, fail, type Io } from '../../cli/command.ts'
import { stringFlag, stringsFlag } from '../../cli/flag-kinds.ts'
import { CLIENT_FLAGS, type HttpFlagValues } from '../../cli/http-flags.ts'
import { printPainted } from '../../cli/paint.ts'
import { printJson } from '../../cli/terminal.ts'
import { readToken } from '../../client/credentials.ts'
import { shell } from './finding.ts'
import { AS_DOCTOR } from './own-requests.ts'
import { formatReport, type Report, reportOf } from './report.ts'

const NAME_MS = 13_000
const TYPES = ['A', 'AAAA', 'SRV', 'PTR'] as const

export const commands = {
  doctor: command({
    usage: 'consul doctor [options] [SERVICE | DNS_NAME | -- AGENT_FLAG...]',
    about: `Examines this agent and its datacenter, and lists what is wrong: each finding with its evidence, its remedy and a page of the manual. The first finding is the likeliest cause.

    $ consul doctor

For an agent that does not start or cannot join, pass its configuration. /etc/consul.d is read without the flag if the agent on this machine does not respond or has no leader. Flags that the agent is started with go after "--".

    $ sudo consul doctor -config-dir=/etc/consul.d

With a service or a DNS name, the command explains that name's answer instead: which instances exist, why each is in the answer or not, and which were removed.

    $ consul doctor web
    $ consul doctor primary.db.service.consul

The command changes nothing, ends within 15 seconds, and prints no secret. It lists what it could not check, and which permission that needs. The exit code is 0 if nothing needs attention, 2 if something does, and 1 for an error.`,
    flags: [
      ...CLIENT_FLAGS,
      stringsFlag('config-dir', "Directory of the agent's configuration files. May be repeated."),
      stringsFlag('config-file', "One of the agent's configuration files. May be repeated."),
      stringFlag('format', 'Output format: "pretty" or "json".', '"pretty"'),
      stringFlag('type', 'The record type to explain for a DNS name: A, AAAA, SRV or PTR.'),
    ],
    async run(io, flags, args) {
      const format = flags.format ?? 'pretty'
      if (!['pretty', 'json'].includes(format)) return fail(io, `Invalid format "${format}": must be pretty or json`)
      const type = TYPES.find((each) => each === flags.type?.toUpperCase())
      if (flags.type && type === undefined) return fail(io, `Invalid type "${flags.type}": must be A, AAAA, SRV or PTR`)
      const name = args[0]?.startsWith('-') ? undefined : args[0]
      if (name !== undefined && args.length > 1) return fail(io, 'This command takes one DNS name, after its flags')
      try {
        silentLog.secrets.hide(readToken({ token: flags.token, tokenFile: flags['token-file'] }, io.env) ?? '')
        const paths = [...(flags['config-dir'] ?? []), ...(flags['config-file'] ?? [])]
        const { heading, report } =
          name === undefined ? await diagnose(io, flags, paths, args) : await explain(io, flags, name, type)
        const redacted = withoutSecrets(report)
        if (format === 'json') printJson(io, redacted)
        else printPainted(io, (paint) => `${withoutSecrets(heading)}\n\n${formatReport(redacted, paint)}`)
        return report.Findings.length > 0 ? 2 : 0
      } catch (error) {
        const hint =
          name === undefined ? '' : '\nHint: "consul doctor" without a name finds out what is wrong with the agent.'
        return fail(io, `Error examining the agent: ${withoutSecrets(messageOf(error))}${hint}`)
      }
    },
  }),
}

interface Result {
  /** Its control characters are escaped. */
  heading: string
  report: Report
}

async function diagnose(io: Io, flags: HttpFlagValues, paths: string[], agentFlags: string[]): Promise<Result> {
  const { examine } = await import('./examine.ts')
  const { escapeControls } = await import('../../base/text/controls.ts')
  const { subject, address, findings, unchecked } = await examine({
    address: flags['http-addr'] || io.env.CONSUL_HTTP_ADDR,
    paths,
    agentFlags,
    connect({ address, token }) {
      const credentials = token === undefined ? {} : { token, 'token-file': '' }
      return agentClient({ ...flags, ...credentials, 'http-addr': address }, io, AS_DOCTOR)
    },
  })
  const isDefault = address === undefined || address === 'http://127.0.0.1:8500'
  const exports = exportsOf(isDefault ? flags : { ...flags, 'http-addr': address })
  return { heading: escapeControls(`Examined ${subject}.`), report: reportOf(findings, unchecked, exports) }
}

async function explain(io: Io, flags: HttpFlagValues, name: string, type?: (typeof TYPES)[number]): Promise<Result> {
  const { explainName, formatExplanation } = await import('./name.ts')
  const explained = await explainName(agentClient(flags, io, AS_DOCTOR), name, {
    signal: AbortSignal.timeout(NAME_MS),
    type,
  })
  const { Findings, Unchecked, Explanation } = explained
  const report = { ...reportOf(Findings, Unchecked, exportsOf(flags)), Explanation }
  return { heading: formatExplanation(explained), report }
}

const VARIABLES = {
  'http-addr': 'CONSUL_HTTP_ADDR',
  'token-file': 'CONSUL_HTTP_TOKEN_FILE',
  'ca-file': 'CONSUL_CACERT',
  'ca-path': 'CONSUL_CAPATH',
  'client-cert': 'CONSUL_CLIENT_CERT',
  'client-key': 'CONSUL_CLIENT_KEY',
  'tls-server-name': 'CONSUL_TLS_SERVER_NAME',
} as const

/** A remedy's commands must reach the agent that was examined, also if it was chosen by flags. */
function exportsOf(flags: HttpFlagValues): string[] {
  const settings = Object.entries(VARIABLES).flatMap(([flag, variable]) => {
    const value = flags[flag as keyof typeof VARIABLES]
    return value ? `${variable}=${shell`${withoutPassword(value)}`}` : []
  })
  return settings.length === 0 ? [] : [`export ${settings.join(' ')}`]
}

/** Hides the caller's token and the configuration's secrets in every string, wherever a message has quoted them. */
function withoutSecrets<T>(value: T): T {
  return JSON.parse(JSON.stringify(value), (_, each) =>
    typeof each === 'string' ? silentLog.secrets.redact(each) : each,
  )
}
