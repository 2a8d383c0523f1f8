/**
 * Formats the agent's metrics in the Prometheus text format 0.0.4, with cumulative totals and quantiles over the last
 * 10 to 20 seconds. Names follow github.com/armon/go-metrics, prometheus/prometheus.go.
 */
import { quantiles } from '../../../../base/metrics/aggregate.ts'
import type { CollectedGauges, GaugeValue, Labels, Series } from '../../../../base/metrics/metrics.ts'
import type { Authorizer } from '../../../../core/acl/authorizer.ts'
import { processText } from '../../../../host/process/prometheus.ts'

const TYPES = { gauge: 'gauge', counter: 'counter', sample: 'summary' }
const QUANTILES = [0.5, 0.9, 0.99]

/** Number of series written per event loop tick. */
const SERIES_PER_TICK = 500
/** Sorting this many values of a summary counts as one series. */
const VALUES_PER_SERIES = 40

/** @param list sorted by name */
export function* prometheusText(
  list: readonly Series[],
  collected: readonly CollectedGauges[],
  authorizer: Authorizer,
): Generator<string> {
  // Each chunk costs a write to the socket and a tick, so the ends of the parts are not sent alone.
  let text = yield* formatSeries('', list, ({ name }) => name)
  // Also write gauges without the host name prefix, which dashboards query. Consul lists those but never sets them.
  const hosted = list.filter(
    ({ kind, name, nameWithoutHost, help }) => kind === 'gauge' && help !== '' && name !== nameWithoutHost,
  )
  text = yield* formatSeries(text, hosted, ({ nameWithoutHost }) => nameWithoutHost)
  for (const gauges of collected) text = yield* formatCollected(text, gauges, authorizer)
  yield text + processText()
}

/** The text after the name for each value of a batch, kept until the batch changes. */
const lineEnds = new WeakMap<readonly GaugeValue[], string[]>()

/** @returns the text that it has not yielded, which may start with `before` */
function* formatCollected(before: string, gauges: CollectedGauges, authorizer: Authorizer): Generator<string, string> {
  const name = metricName(gauges.name)
  const mayRead = ({ service, node }: GaugeValue) =>
    (service === undefined || authorizer.allowed('service', 'read', service)) &&
    (node === undefined || authorizer.allowed('node', 'read', node))
  let text = `${before}# HELP ${name} ${gauges.help}\n# TYPE ${name} gauge\n`
  let work = 0
  for (const batch of gauges.batches) {
    const ends = lineEnds.get(batch) ?? batch.map(lineEnd)
    lineEnds.set(batch, ends)
    for (const [i, gauge] of batch.entries()) {
      if (gauge.parts !== undefined && !authorizer.all) {
        const sum = yield* sumOf(gauge.parts, mayRead)
        if (sum !== undefined) text += name + lineEnd(sum)
      } else if (authorizer.all || mayRead(gauge)) text += name + ends[i]
    }
    work += batch.length
    if (work < SERIES_PER_TICK) continue
    work = 0
    yield text
    text = ''
  }
  return text
}

function lineEnd({ labels, value }: GaugeValue): string {
  return `${labelText(labels)} ${value}\n`
}

/** Yields no text, only to end a tick. @returns undefined if no part may be read */
function* sumOf(
  parts: readonly GaugeValue[],
  mayRead: (part: GaugeValue) => boolean,
): Generator<string, GaugeValue | undefined> {
  let sum: GaugeValue | undefined
  for (const [i, part] of parts.entries()) {
    if (mayRead(part)) sum = { labels: (sum ?? part).labels, value: (sum?.value ?? 0) + part.value }
    if ((i + 1) % SERIES_PER_TICK === 0) yield ''
  }
  return sum
}

function metricName(name: string): string {
  return name.replace(/[^\w:]/g, '_')
}

/** The series of one metric by the text of their labels. */
type Family = Map<string, { series: Series; value: number }>

/**
 * Clients choose some names and labels, and different ones can have the same text here: `a-b` and `a.b`, or two invalid
 * bytes. Prometheus rejects a scrape that repeats a metric or series, so their counts are added.
 */
function* familiesOf(
  list: readonly Series[],
  nameOf: (series: Series) => string,
): Generator<string, Map<string, Family>> {
  const families = new Map<string, Family>()
  let [given, name] = ['', '']
  for (const [i, series] of list.entries()) {
    if ((i + 1) % SERIES_PER_TICK === 0) yield ''
    const value = currentValue(series)
    if (value === undefined && !(series.isDescribed && isAlone(list, i))) continue
    // The list is sorted, so the series of one metric follow each other.
    if (nameOf(series) !== given) {
      given = nameOf(series)
      name = metricName(given)
    }
    const family: Family = families.get(name) ?? new Map()
    const labels = labelText(series.labels)
    families.set(name, family.set(labels, { series, value: (family.get(labels)?.value ?? 0) + (value ?? 0) }))
  }
  return families
}

/** @returns as `formatCollected` */
function* formatSeries(
  before: string,
  list: readonly Series[],
  nameOf: (series: Series) => string,
): Generator<string, string> {
  let text = before
  let work = 0
  for (const [name, family] of yield* familiesOf(list, nameOf)) {
    const { help, kind } = family.values().next().value!.series
    text += `# HELP ${name} ${help === '' ? name : help}\n# TYPE ${name} ${TYPES[kind]}\n`
    for (const [labels, { series, value }] of family) {
      const recent = series.kind === 'sample' ? series.recent() : undefined
      text += recent === undefined ? `${name}${labels} ${value}\n` : summary(name, labels, series, recent)
      work += 1 + (recent?.length ?? 0) / VALUES_PER_SERIES
      if (work < SERIES_PER_TICK) continue
      work = 0
      yield text
      text = ''
    }
  }
  return text
}

/** @param labels as text */
function summary(name: string, labels: string, { total }: Series, recent: readonly number[]): string {
  const start = labels === '' ? `${name}{` : `${name}${labels.slice(0, -1)},`
  let text = ''
  for (const [i, value] of quantiles(recent, QUANTILES).entries())
    text += `${start}quantile="${QUANTILES[i]}"} ${value}\n`
  return `${text}${name}_sum${labels} ${total.sum}\n${name}_count${labels} ${total.count}\n`
}

/** Returns undefined if the series has no value. */
function currentValue(series: Series): number | undefined {
  const { kind, total, hasReader, isDescribed } = series
  if (kind !== 'gauge') return total.count === 0 ? undefined : total.sum
  if (!hasReader) return undefined
  const value = series.read()
  if (!Number.isNaN(value)) return value
  return isDescribed ? series.placeholder : undefined
}

/**
 * Whether no other series of this name has a value. A declared metric is reported as 0 only until it has labelled
 * series.
 */
function isAlone(list: readonly Series[], at: number): boolean {
  const { name } = list[at]!
  for (let i = at + 1; list[i]?.name === name; i++) if (currentValue(list[i]!) !== undefined) return false
  return true
}

/** Most names and values, which need no escaping. */
const PLAIN_NAME = /^\w*$/
const PLAIN_VALUE = /^[ !#-[\]-~]*$/

function labelText(labels: Labels): string {
  let text = ''
  for (const name in labels) {
    const value = labels[name]!
    text += `${text === '' ? '{' : ','}${PLAIN_NAME.test(name) ? name : name.replace(/\W/g, '_')}=`
    text += PLAIN_VALUE.test(value) ? `"${value}"` : escapeLabel(value)
  }
  return text === '' ? '' : `${text}}`
}

function escapeLabel(value: string): string {
  const valid = value.toWellFormed().replaceAll('\0', '\ufffd')
  return `"${valid.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')}"`
}
