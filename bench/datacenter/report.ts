/**
 * Formats the results as tables: each run alone, Proconsul against Consul with the targets, and the growth with size.
 */
import type { Table } from '../table/report.ts'
import type { Row } from './measure.ts'
import type { Figures, LongestPause } from './meter.ts'
import { SCENARIOS } from './scenarios.ts'

export interface Run {
  product: string
  agents: number
  instances: number
  rows: Row[]
}

const PAUSE_MS_MAX = 100
const CPU_RATIO_MAX = 1 / 2
const MEMORY_RATIO_MAX = 1 / 3

export const scenarioOf = ({ id }: Row) => SCENARIOS.find((scenario) => scenario.id === id)!
export const marked = (text: string, isMissed: boolean) => (isMissed ? `${text} !` : text)
const pauseCell = (pause?: LongestPause) => (pause ? marked(pause.cpuMs.toFixed(0), pause.cpuMs > PAUSE_MS_MAX) : '')

export const LEGEND = `\
"!" marks a missed target: pauses up to ${PAUSE_MS_MAX} ms, no election but a provoked one, no wrong view, a removal within
a second, half of Consul's CPU time and a third of its memory. CPU time is that of the three servers, and memory the
highest VmRSS of any. A pause is CPU time of a main thread. Terms count elections, including split votes.`

export const titleOf = ({ product, agents, instances }: Run) => `${product}, ${agents} agents, ${instances} instances`

export function runTable(run: Run): Table {
  const heading = [titleOf(run), 'time, s', 'CPU, s', 'peak, MB', 'pause, ms', 'client pause', 'terms', 'wrong views']
  return [[...heading, 'latency, s', 'generator CPU, s', 'generator, MB', 'outcome'], ...run.rows.map(cellsOf)]
}

function cellsOf(row: Row): string[] {
  const { figures, latency, error } = row
  const { title, elections = 0 } = scenarioOf(row)
  if (figures === undefined) return [title, ...Array<string>(10).fill(''), 'not run']
  const wrongViews = Math.max(figures.wrongViews, figures.strayViews)
  return [
    title,
    figures.seconds.toFixed(1),
    figures.cpuSeconds.toFixed(2),
    figures.peakMb.toFixed(0),
    pauseCell(figures.pause),
    pauseCell(figures.clientPause),
    marked(String(figures.terms), figures.terms > elections),
    marked(String(wrongViews), wrongViews > 0),
    latency ? marked((latency.ms / 1000).toFixed(2), latency.ms > (latency.targetMs ?? Number.POSITIVE_INFINITY)) : '',
    figures.generatorCpuSeconds.toFixed(1),
    figures.generatorMb.toFixed(0),
    error === undefined ? '' : 'failed',
  ]
}

const describePause = ({ cpuMs, collectingShare, where }: LongestPause) =>
  `pause of ${cpuMs.toFixed(0)} ms, ${(100 * collectingShare).toFixed(0)} % of it garbage collection: ${where}`

/** What the table has no room for: errors, what a latency means, and where the long pauses were. */
export function notesOf(row: Row): string[] {
  const { figures, latency, error } = row
  const pauses = [figures?.pause, figures?.clientPause].flatMap((pause) =>
    pause !== undefined && pause.cpuMs > PAUSE_MS_MAX ? [describePause(pause)] : [],
  )
  const missed = figures?.missedProbes && !scenarioOf(row).elections && `${figures.missedProbes} missed gossip probes`
  const notes = [error, latency && `latency: ${latency.what}`, ...pauses, missed]
  return notes.flatMap((note) => (note ? [`${row.id}: ${note}`] : []))
}

export function comparisonTable(ours: Run, consul: Run): Table {
  const lines = pairedLines(ours, consul, (a, b) => {
    const [cpu, memory] = [a.cpuSeconds / b.cpuSeconds, a.peakMb / b.peakMb]
    return [
      marked(cpu.toFixed(2), cpu > CPU_RATIO_MAX),
      marked(memory.toFixed(2), memory > MEMORY_RATIO_MAX),
      (a.seconds / b.seconds).toFixed(2),
    ]
  })
  const targets = [`CPU (≤ ${CPU_RATIO_MAX})`, `memory (≤ ${MEMORY_RATIO_MAX.toFixed(2)})`]
  return [[`${ours.product} ÷ ${consul.product}, ${ours.agents} agents`, ...targets, 'time'], ...lines]
}

/** Linear growth gives at most the ratio of the sizes. */
export function growthTable(large: Run, small: Run): Table {
  const lines = pairedLines(large, small, (a, b) => [
    (a.cpuSeconds / b.cpuSeconds).toFixed(1),
    (a.peakMb / b.peakMb).toFixed(1),
    a.pause && b.pause ? (a.pause.cpuMs / b.pause.cpuMs).toFixed(1) : '',
  ])
  return [[`${large.product}, ${large.agents} ÷ ${small.agents} agents`, 'CPU', 'memory', 'pause'], ...lines]
}

/** A scenario that failed in either run has no ratios. */
function pairedLines(first: Run, second: Run, ratios: (a: Figures, b: Figures) => string[]): string[][] {
  return first.rows.map((row, n) => {
    const [a, b] = [row, second.rows[n]!].map(({ figures, error }) => (error === undefined ? figures : undefined))
    return [scenarioOf(row).title, ...(a && b ? ratios(a, b) : ['failed'])]
  })
}
