/** The blocks `proconsul.history` and `proconsul.notify`. No message repeats a URL, which is often a credential. */
import { quoteGo } from '../../../base/go/quote.ts'
import { messageOf } from '../../../base/message-of.ts'
import { parseAge } from '../../../base/time/age.ts'
import { filterValidationError } from '../../../core/filter/filter.ts'
import { EVENT_FIELDS } from '../../../core/history/selection.ts'
import type { Retention } from '../../../core/history/timeline.ts'
import { FLAP_WINDOW_MS } from '../../../model/catalog/history.ts'
import { type Destination, NOTIFY_FORMATS } from '../../../model/catalog/notify.ts'
import type { ConfigDisk } from '../input/files.ts'
import type { Reader } from '../input/reader.ts'
import { type Settings, settingAt } from '../input/settings.ts'

export interface HistorySettings {
  historyEnabled: boolean
  historyRetention: Retention
  /** Empty on client agents. */
  notify: Destination[]
}

interface Input {
  settings: Settings
  read: Reader
  disk: Pick<ConfigDisk, 'read'>
  server: boolean
  dev: boolean
  problems: string[]
  warnings: string[]
}

/** Dev mode keeps its files in memory. */
const [SIZE_MB, DEV_SIZE_MB] = [256, 16]

export function buildHistory(input: Input): HistorySettings {
  const { settings, read, server, dev, problems, warnings } = input
  const historyEnabled = read.boolean('proconsul.history.enabled') ?? true
  const retention = read.string('proconsul.history.retention') ?? ''
  const retentionMs = parseAge(retention) ?? 0
  if (retentionMs === 0)
    problems.push(`proconsul.history.retention cannot be ${quoteGo(retention)}: expected a duration such as 36h or 7d`)
  const sizeMb = Number(settingAt(settings, 'proconsul.history.max_size_mb') ?? (dev ? DEV_SIZE_MB : SIZE_MB))
  if (sizeMb < 1) problems.push(`proconsul.history.max_size_mb cannot be ${sizeMb}: it must be at least 1`)
  const blocks = Object.entries((settingAt(settings, 'proconsul.notify') ?? {}) as Record<string, Settings>)
  if (blocks.length > 0 && !server) warnings.push('proconsul.notify has no effect on a client agent')
  if (blocks.length > 0 && server && !historyEnabled) problems.push('proconsul.notify needs proconsul.history.enabled')
  const notify = server ? blocks.map(([name, block]) => buildDestination(name, block, input)) : []
  return { historyEnabled, historyRetention: { retentionMs, maxBytes: sizeMb * 2 ** 20 }, notify }
}

function buildDestination(name: string, block: Settings, { disk, problems }: Input): Destination {
  const problem = (text: string) => void problems.push(`proconsul.notify[${quoteGo(name)}]: ${text}`)
  const text = (field: string) => String(block[field] ?? '')
  /** The value of a field, or the content of the file that its `_file` variant names. Undefined after a problem. */
  function textOrFile(field: string): string | undefined {
    const path = text(`${field}_file`)
    if (path === '') return text(field)
    if (text(field) !== '') return problem(`set only one of ${field} and ${field}_file`)
    try {
      return disk.read(path).trim() || problem(`${field}_file is empty`)
    } catch (error) {
      return problem(`failed to read ${field}_file: ${messageOf(error)}`)
    }
  }

  if (!/^[\w-]{1,64}$/.test(name)) problem('a name has up to 64 letters, digits, dashes and underscores')
  const url = textOrFile('url')
  if (url !== undefined && !(/^https?:\/\/[^\s#]+$/i.test(url) && URL.canParse(url)))
    problem('url or url_file must give one URL that starts with http:// or https://')
  const format = NOTIFY_FORMATS.find((each) => each === (text('format') || 'json'))
  if (format === undefined) problem(`format must be one of ${NOTIFY_FORMATS.join(', ')}`)
  const filterError = filterValidationError(text('filter'), EVENT_FIELDS)
  if (filterError !== undefined) problem(`invalid filter: ${filterError}`)
  const stableMs = parseAge(text('stable_for') || '30s') ?? Number.POSITIVE_INFINITY
  if (stableMs > FLAP_WINDOW_MS) problem('stable_for must be a duration from 0s to 10m')
  const secret = textOrFile('secret') ?? ''
  if (secret !== '' && format === 'slack') problem('Slack takes no secret: its URL is the credential')
  return {
    name,
    url: url ?? '',
    format: format ?? 'json',
    filter: text('filter'),
    stableMs,
    tagChanges: block.tag_changes === true,
    secret,
    ca: textOrFile('ca') ?? '',
  }
}
