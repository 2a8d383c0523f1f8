/** `consul snapshot serve`: serves a snapshot file through the HTTP API, DNS and the web UI. */
import { basename } from 'node:path'
import type { ServedSnapshot } from '../../agent/frozen/open.ts'
import { messageOf } from '../../base/message-of.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, stringFlag } from '../flag-kinds.ts'
import { aborted, interruptible } from '../interrupt.ts'
import { KEY_FILE_FLAG, openSnapshotFile } from '../snapshot-file.ts'
import { canRead, oneFile } from './snapshot.ts'

const serve = command({
  usage: 'consul snapshot serve [options] FILE',
  about: `Serves a snapshot through the HTTP API and the web UI until it is interrupted, so that other commands can read it.

    $ consul snapshot serve backup.snap

It listens on a free port of 127.0.0.1, and admits only the token that it prints. Nothing in the snapshot expires, and writes are refused. It opens no outgoing connection and writes no file.`,
  flags: [
    stringFlag(
      'default-policy',
      'The acl.default_policy of the cluster {allow|deny}, for checks of intentions and tokens. Defaults to deny if the snapshot has ACLs.',
    ),
    boolFlag('dns', 'Also serve DNS. It has no token, so every local user can then look up nodes and services.'),
    stringFlag('domain', 'The DNS domain of the cluster.', '"consul."'),
    KEY_FILE_FLAG,
  ],
  async run(io, flags, args) {
    const { dns, domain, 'default-policy': policy } = flags
    if (policy && policy !== 'allow' && policy !== 'deny') return fail(io, '-default-policy must be allow or deny')
    const file = oneFile(io, args)
    if (file === undefined || !(await canRead(io, file))) return 1
    const settings = { ...(domain && { domain }), ...(policy && { acl: { default_policy: policy } }) }
    const { serveSnapshot } = await import('../../agent/frozen/open.ts')
    let served: ServedSnapshot
    try {
      const archive = await openSnapshotFile(file, flags['encryption-key-file'])
      served = await serveSnapshot(archive, { name: basename(file), settings, dns })
    } catch (error) {
      return fail(io, `Error serving ${file}: ${messageOf(error)}`)
    }
    await interruptible((signal) => {
      announce(io, file, served)
      return aborted(signal)
    })
    await served.close()
    return 0
  },
})

/** A command that is set up for the cluster would prefer these to the snapshot's address and token. */
const OVERRIDING_VARIABLES = ['CONSUL_HTTP_TOKEN_FILE', 'CONSUL_HTTP_SSL']

function announce(io: Io, file: string, { http, dns, token, datacenter, index, takenAt, unknown }: ServedSnapshot) {
  if (unknown.length > 0) io.err(`Warning: this version cannot show ${unknown.join(', ')}.`)
  const time = takenAt === 0 ? '' : `, taken ${new Date(takenAt).toISOString().replace(/\.\d+/, '')}`
  const cleared = OVERRIDING_VARIABLES.filter((name) => io.env[name]).map((name) => `${name}= `)
  // The token is in no URL or flag, since other users can see the arguments of a process.
  io.out(`Serving ${file} read-only: datacenter ${datacenter}, index ${index}${time}

  HTTP:   ${http}
  UI:     ${http}/ui/
  DNS:    ${dns === undefined ? 'off (see -dns)' : `${dns.host}:${dns.port}`}
  Token:  ${token}

Read it from another terminal, for example:

  ${cleared.join('')}CONSUL_HTTP_ADDR=${http} CONSUL_HTTP_TOKEN=${token} consul kv get -keys

Press Ctrl-C to stop.`)
}

export const commands = { 'snapshot serve': serve }
