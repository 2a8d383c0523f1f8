/** `consul callers`: who has used a service, keys or a token. Consul does not have it. */
import type { CallersSubject, CallerUse, CallerUses } from '../../api/index.ts'
import { tokenAccessor } from '../acl/ids.ts'
import { explainNoRecord, gapText, toSeconds, useText, viaText } from '../acl/use-text.ts'
import { withLookups } from '../client.ts'
import { command, fail } from '../command.ts'
import type { Io } from '../command-types.ts'
import { FORMAT, formatProblem, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { escapeText } from '../kv/display.ts'
import { printColumns, printJson } from '../terminal.ts'

export const commands = {
  callers: command({
    usage: 'consul callers [options] -service=NAME | -key=KEY | -accessor-id=ID',
    about: `Shows who has used a service, keys or a token, from where and when last, the latest first. That includes DNS,
proxies, and reads that a client agent has answered itself. The answer may be a minute old, and names on standard error
what the record could not see.

It requires write on the service or keys, or the right to read the token.

May I retire this service?

    $ consul callers -service=web

Who reads these keys, and do they have my change?

    $ consul callers -key=pay/

May I delete this token?

    $ consul callers -accessor-id=986193`,
    flags: [
      ...HTTP_FLAGS,
      FORMAT,
      stringFlag('accessor-id', 'Show the uses of the token with this accessor ID, or a unique prefix of it.'),
      stringFlag('key', 'Show the readers of this key. One that ends with a slash is a prefix, and / is all keys.'),
      stringFlag('service', 'Show who has looked up this service.'),
    ],
    async run(io, flags, args) {
      const { format, service, key, 'accessor-id': prefix } = flags
      if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
      const given = [service, key, prefix].filter((each) => each !== undefined)
      if (given.length !== 1 || given[0] === '')
        return fail(io, 'Specify exactly one of -service, -key and -accessor-id')
      const problem = formatProblem(format)
      if (problem !== undefined) return fail(io, problem)
      return withLookups(io, flags, 'Error listing the callers', async (consul) => {
        const subject: CallersSubject = prefix
          ? { accessor: await tokenAccessor(consul, prefix) }
          : service
            ? { service }
            : { key: key!.replace(/^\//, '') }
        const uses = await consul.callers.list(subject).catch(explainNoRecord)
        if (format === 'json') printJson(io, uses)
        else print(io, subject, uses)
        if (uses.Omitted > 0) io.err(`Incomplete: ${uses.Omitted} earlier rows are not shown.`)
        for (const gap of uses.Gaps) io.err(escapeText(gapText(gap)))
        return 0
      })
    },
  }),
}

type Column = [header: string, cell: (use: CallerUse) => string]

function print(io: Io, subject: CallersSubject, { Callers, Since, Omitted }: CallerUses): void {
  if (Callers.length === 0) return io.out(`Not seen since ${toSeconds(Since)}.`)
  const isOfToken = 'accessor' in subject
  const columns = [
    ['Last seen', ({ LastTime }) => toSeconds(LastTime)],
    (!('service' in subject) || Callers.some(({ Kind }) => Kind !== 'service')) && ['Use', useText],
    !('service' in subject) && ['State', ({ State, Index }) => (State && Index > 0 ? `${State} (${Index})` : State)],
    ['Via', viaText],
    ['Address', ({ Address }) => Address],
    ['Agent', ({ Node }) => Node],
    isOfToken && ['Datacenter', ({ Datacenter }) => Datacenter],
    !isOfToken && ['Token', ({ Accessor, Description }) => `${Accessor}${Description && ` (${Description})`}`],
  ] satisfies (Column | false)[]
  const shown: Column[] = columns.filter((column) => column !== false)
  const rows = Callers.map((use) => shown.map(([, cell]) => escapeText(cell(use)) || '-'))
  printColumns(io, [shown.map(([header]) => header), ...rows])
  if (Omitted === 0) io.out(`\nNo other caller was seen since ${toSeconds(Since)}.`)
}
