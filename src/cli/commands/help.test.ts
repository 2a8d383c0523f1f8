/** `consul help`, on the real manual. test/system/packages runs it from the packages. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TABLE } from '../../main/table.ts'
import { formatReport, reportOf } from '../../tools/doctor/report.ts'
import { run } from '../canned.suite.ts'
import { readManual } from '../manual/pages.ts'
import { render } from '../manual/render.ts'
import { partsOf, sectionText } from '../manual/sections.ts'

async function help(...words: string[]): Promise<string> {
  const { code, out, err } = await run(['help', ...words])
  assert.deepEqual({ code, err }, { code: 0, err: '' })
  return out
}

test('a command takes precedence over a page, and a guide over the reference', async () => {
  for (const words of [['kv'], ['kv', 'put'], ['lock'], ['help']])
    assert.equal(await help(...words), (await run([...words, '-help'])).out)
  const drains = await help('drains')
  assert.ok(drains.startsWith(await help('guides/drains')))
  assert.match(drains, /Other pages with this name: reference\/drains/)
})

test('without a topic, it lists every command under its task, and the pages unless it writes to a terminal', async () => {
  const { out } = await run(['help'], { isTerminal: true })
  const names = [...out.matchAll(/^ {2}(\S+) {2}/gm)].map(([, name]) => name)
  const topLevel = Object.keys(TABLE).filter((name) => !name.includes(' '))
  assert.deepEqual(names.sort(), topLevel.sort())
  assert.match(out, /^Keys and locks:\n {2}kv .*\n {2}lock /m)
  const page = /^guides\/quick-start +Quick start$/m
  assert.doesNotMatch(out, page)
  for (const text of [await help(), await help('-pages')]) assert.match(text, page)
})

test('a word that names no page is searched for, and is not taken for a misspelling', async () => {
  for (const [word, first] of [
    ['docker', /^consul help guides\//],
    ['spring', /^consul help guides\/integrations/],
  ] as const) {
    const { code, out, err } = await run(['help', word])
    assert.equal(code, 1)
    assert.match(out, first)
    assert.doesNotMatch(err, /Did you mean/)
  }
  assert.match((await run(['help', 'service'])).err, /Did you mean "consul help services"/)
})

test("it accepts the references in doctor's text and JSON", async () => {
  const Manual = 'guides/ports.md#firewall-rules'
  const report = reportOf([{ Severity: 'warning', Check: 'ports', Summary: '', Evidence: [], Manual }], [], [])
  const [, topic] = /Manual: consul help (.*)/.exec(formatReport(report, (_, text) => text))!
  const section = await help(...topic!.split(' '))
  assert.match(section, /^## Firewall rules\n/)
  assert.equal(report.Findings[0]!.Manual, Manual)
  for (const words of [[Manual], [`docs/${Manual}`], ['Ports', 'firewall', 'rules']])
    assert.equal(await help(...words), section)
})

test('it searches in English and Chinese', async () => {
  assert.match(await help('-search', 'FIREWALL', 'rules'), /^consul help guides\/ports firewall-rules\n/)
  assert.match(await help('-search', '健康检查'), /^consul help zh-CN\/services/)
})

test('it says what to try if it finds nothing', async () => {
  for (const [words, message] of [
    [['trubleshooting'], /Did you mean "consul help troubleshooting"/],
    [['../../etc/xyzzy.md'], /No command or page/],
    [['ports', 'nothing'], /no section "nothing".*firewall-rules/s],
    [['-search'], /at least one word/],
    [['-search', 'xyzzy'], /No section[^\n]*words\.\s*$/],
    [['-search', 'web-1 is reserved by db-7 xyzzy'], /closest:\nconsul help guides\/troubleshooting /],
    [['-search', ...'heartbeat timeout reached xyzzy'.split(' ')], /closest:.*guides\/troubleshooting /s],
    [['rpc', 'error', 'getting', 'client'], /put -search before/],
  ] as const) {
    const { code, out, err } = await run(['help', ...words])
    assert.deepEqual({ code, out }, { code: 1, out: '' })
    assert.match(err, message)
  }
})

test('a section has its subsections, and a comment in code is no heading', () => {
  const section = '## A\n```sh\n# comment\n```\n### B\n'
  assert.equal(sectionText(`# Title\n${section}## A\nlast\n`, 'a'), section)
  assert.equal(sectionText(`# Title\n${section}## A\nlast\n`, 'a-1'), '## A\nlast\n')
})

test('links become notes, and a wide table becomes a list', () => {
  const rendered = (cell: string) =>
    render(`| k | v |\n|---|---|\n| a\\|b | ${cell} |\n`, 'x/y.md', new Map([['z.md', '']]))
  assert.equal(rendered('[c](../z.md#d)<!--e-->'), 'k    v\na|b  c [1]\n\n[1] consul help z d')
  assert.equal(rendered('c'.repeat(120)), `- k: a|b\n  v: ${'c'.repeat(120)}`)
})

test('every page keeps its code, and has no raw link or table left', () => {
  const manual = readManual()
  const code = (page: string) => partsOf(page).flatMap(({ isCode, text }) => (isCode ? text.trim() : []))
  for (const [path, page] of manual) {
    const text = render(page, path, manual)
    assert.deepEqual(code(text), code(page), path)
    assert.equal(/(\]\(\S+\.md|\|---)/.exec(text)?.[0], undefined, path)
  }
})

test('a pasted message finds the section that explains it', async () => {
  for (const [message, section] of [
    ['Lock acquisition failed: Existing key does not match lock use', 'locks-and-sessions'],
    ['TTL expired', 'health-checks'],
    ['TTL expired (last output before timeout follows): ok', 'health-checks'],
    ["Unexpected response code: 404 (Session id 'adf4238a' not found)", 'locks-and-sessions'],
    [
      "==> Multiple private IPv4 addresses found. Please configure one with 'bind' and/or 'advertise'.",
      'the-agent-does-not-start',
    ],
  ] as const) {
    const first = `consul help guides/troubleshooting ${section}\n`
    assert.ok((await help('-search', message)).startsWith(first), message)
    assert.ok((await run(['help', ...message.split(' ')])).out.startsWith(first), message)
  }
})
