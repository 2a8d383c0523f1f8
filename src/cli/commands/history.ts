/** `consul history` and `consul notify`: the history of the catalog, and its notifications. Consul lacks both. */

import { ApiError, type Consul, type HistoryEvent, type HistoryFilters, type ReadOptions } from '../../api/index.ts'
import { isTransient, pause } from '../../api/transport/retry.ts'
import { messageOf } from '../../base/message-of.ts'
import { escapeControls } from '../../base/text/controls.ts'
import type { Millis } from '../../base/text/units.ts'
import { PAGE_EVENTS, PAGE_EVENTS_MAX } from '../../model/catalog/history.ts'
import { actionOf, detailsOf, subjectOf } from '../../model/catalog/history-text.ts'
import { withAgent } from '../client.ts'
import { command, fail, group, type Io } from '../command.ts'
import { displayWidth, padToWidth } from '../display-width.ts'
import { boolFlag, FORMAT, formatProblem, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { interruptible } from '../interrupt.ts'
import { listed, printColumns, printJson } from '../terminal.ts'

const RETRY_MS: Millis = 2000
const SUBJECT_WIDTH_MAX = 48
const ACTION_WIDTH_MIN = 12

type Query = ReadOptions & HistoryFilters

const history = command({
  usage: 'consul history [options]',
  about: `Shows what has happened to services and nodes, oldest first: registrations, removals with their causes, changes of health and tags, maintenance, drains and elections. It includes what no longer exists, and marks where events are missing. It shows what the token may read.

    $ consul history -service=web -since=12h
    $ consul history -service=db -filter='"primary" in Tags'
    $ consul history -node=app-1 -follow
    $ consul history -filter='Type == "instance-deregistered"' -format=json`,
  flags: [
    ...HTTP_FLAGS,
    FORMAT,
    stringFlag('filter', 'Show only the events that match this filter expression.'),
    boolFlag('follow', 'Keep showing new events until interrupted.'),
    stringFlag('id', 'Show only the events of the instances with this service ID.'),
    stringFlag('limit', 'Show only this many of the latest events; 0 for all. Defaults to 100, or to all with -since.'),
    stringFlag('node', 'Show only the events of this node and of its instances.'),
    stringFlag('peer', 'Show the events of what was imported from this peer.'),
    stringFlag('service', 'Show only the events of this service, and of the nodes on which it ran.'),
    stringFlag('since', 'Show the events from this time on: an age such as 12h or 7d, or an RFC 3339 time.'),
    stringFlag('until', 'Show the events up to this time, in the same form.'),
  ],
  async run(io, flags, args) {
    const { service, node, id: serviceId, peer, since, until, filter, stale, follow, format = 'pretty' } = flags
    const limit = flags.limit ?? (since ? '0' : String(PAGE_EVENTS))
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    if (format !== 'pretty' && format !== 'json') return fail(io, `Unknown format: ${format}`)
    if (!/^\d{1,9}$/.test(limit)) return fail(io, '-limit must be a number')
    if (follow && until) return fail(io, 'Cannot use -follow with -until')
    const printer = new Printer(io, format === 'json')
    return interruptible((signal) =>
      withAgent(io, flags, 'Error reading the history', async (consul) => {
        const query = { service, node, serviceId, peer, since, until, filter, stale, signal }
        try {
          const after = await (Number(limit) === 0
            ? printAll(consul, query, printer)
            : printLatest(consul, query, printer, Number(limit)))
          if (follow) await printNew(consul, { ...query, since: undefined, after }, printer)
          else if (printer.count === 0) io.err('No events match the given query.')
        } catch (error) {
          if (error instanceof ApiError && error.status === 404) return fail(io, NO_HISTORY)
          if (!signal.aborted) throw error
        }
        return signal.aborted && !follow ? 1 : 0
      }),
    )
  },
})

const NO_HISTORY = 'This agent has no history: it runs Consul or an earlier release.'

/** @returns the position at which new events start */
async function printAll({ history }: Consul, query: Query, printer: Printer): Promise<string> {
  for (let after = '0'; ;) {
    const { value: page } = await history.list({ ...query, after, limit: PAGE_EVENTS_MAX })
    printer.print(page.Events, page.Complete)
    after = page.After
    if (!page.More || printer.io.isOutClosed?.()) return after
  }
}

/** @returns the position at which new events start */
async function printLatest({ history }: Consul, query: Query, printer: Printer, count: number): Promise<string> {
  const read = async (wanted: number, before?: string) =>
    (await history.list({ ...query, before, limit: Math.min(wanted, PAGE_EVENTS_MAX) })).value
  let page = await read(count)
  let { Events: events } = page
  const { After } = page
  while (page.More && events.length < count) {
    page = await read(count - events.length, page.Before)
    events = page.Events.concat(events)
  }
  if (page.More) printer.io.err(`These are the latest ${count} events. Use -since or -limit for earlier ones.`)
  printer.print(events, page.Complete)
  return After
}

/** Outlasts elections and restarts of the agent, and misses nothing meanwhile. */
async function printNew({ history }: Consul, query: Query, printer: Printer): Promise<void> {
  let { after } = query
  let index = 0
  let isFailing = false
  while (!query.signal?.aborted && !printer.io.isOutClosed?.()) {
    try {
      const { value: page, meta } = await history.list({ ...query, after, index, limit: PAGE_EVENTS_MAX })
      printer.print(page.Events, page.Complete)
      after = page.After
      index = page.More ? 0 : meta.index
      isFailing = false
    } catch (error) {
      if (query.signal?.aborted || !isTransient(error)) throw error
      if (!isFailing) printer.io.err(listed(printer.io, `Retrying after an error: ${messageOf(error)}`))
      isFailing = true
      await pause(RETRY_MS, query.signal)
    }
  }
}

/** Prints one line for each event, as pages arrive. Names and output come from anyone, so controls are escaped. */
class Printer {
  readonly io: Io
  count = 0
  readonly #isJson: boolean
  #subjectWidth = 0
  #actionWidth = ACTION_WIDTH_MIN
  #hasWarned = false

  constructor(io: Io, isJson: boolean) {
    this.io = io
    this.#isJson = isJson
  }

  print(events: readonly HistoryEvent[], isComplete: boolean): void {
    if (!isComplete && !this.#hasWarned)
      this.io.err('The token may not read all nodes and services, so events may be hidden.')
    this.#hasWarned ||= !isComplete
    this.count += events.length
    for (const event of events) {
      this.#subjectWidth = Math.min(Math.max(this.#subjectWidth, displayWidth(subjectOf(event))), SUBJECT_WIDTH_MAX)
      this.#actionWidth = Math.max(this.#actionWidth, actionOf(event).length)
    }
    for (const event of events) this.io.out(escapeControls(this.#isJson ? JSON.stringify(event) : this.#lineOf(event)))
  }

  #lineOf(event: HistoryEvent): string {
    const time = `${event.Time.replace(/\.\d+/, '')}${event.Approximate ? '~' : ' '}`
    const subject = padToWidth(subjectOf(event), this.#subjectWidth)
    return `${time} ${subject}  ${actionOf(event).padEnd(this.#actionWidth)}  ${detailsOf(event)}`.trimEnd()
  }
}

const notify = group(
  'consul notify <subcommand> [options] [args]',
  `Shows and tests the webhooks to which the leader posts the events of the history. They are defined in the servers' configuration, as proconsul.notify.

    $ consul notify list
    $ consul notify test ops`,
)

const list = command({
  usage: 'consul notify list [options]',
  about: "Lists the leader's destinations, and says whether they accept its messages. It requires operator:read.",
  flags: [...HTTP_FLAGS, FORMAT],
  async run(io, flags, args) {
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    const problem = formatProblem(flags.format)
    if (problem !== undefined) return fail(io, problem)
    return withAgent(io, flags, 'Error listing the destinations', async (consul) => {
      const { Server, Destinations } = await consul.history.status({ stale: flags.stale })
      const rows = Destinations.map(({ Name, Format, LastDelivery, FailingSince, LastError, Skipped, LastSkipped }) => {
        const calm = LastDelivery === null ? 'no delivery yet' : 'ok'
        const status = FailingSince ? `failing since ${FailingSince}: ${LastError}` : calm
        return [
          Name,
          Format,
          LastDelivery ?? '-',
          Skipped ? `${status}; ${Skipped} skipped, last ${LastSkipped}` : status,
        ]
      })
      if (flags.format === 'json') printJson(io, Destinations)
      else if (rows.length === 0) io.err(listed(io, `The server ${Server} has no destinations.`))
      else printColumns(io, [['Name', 'Format', 'Last Delivery', 'Status'], ...rows])
      return 0
    })
  },
})

const test = command({
  usage: 'consul notify test [options] NAME',
  about: 'Has the leader send a sample to the destination, whatever its filter is. It requires operator:write.',
  flags: HTTP_FLAGS,
  async run(io, flags, args) {
    const [name] = args
    if (!name || args.length > 1) return fail(io, 'Must specify the name of one destination')
    return withAgent(io, flags, 'Error sending the sample', async (consul) => {
      try {
        await consul.history.testNotification(name)
      } catch (error) {
        if (!(error instanceof ApiError) || (error.status !== 404 && error.status !== 424)) throw error
        return fail(io, listed(io, `Error sending the sample: ${error.body.trim()}`))
      }
      io.out(listed(io, `The destination ${name} has accepted the sample.`))
      // The sample bypasses the queue, in which a real event may be stuck.
      const status = await consul.history.status().catch(() => undefined)
      const { FailingSince, LastError } = status?.Destinations.find(({ Name }) => Name === name) ?? {}
      if (FailingSince) io.err(listed(io, `Its notifications have been failing since ${FailingSince}: ${LastError}`))
      return 0
    })
  },
})

export const commands = { history, notify, 'notify list': list, 'notify test': test }
