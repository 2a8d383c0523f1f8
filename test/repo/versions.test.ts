/** Checks that the package, the program and the manual agree on the version, and which pages name earlier ones. */
import assert from 'node:assert/strict'
import { globSync } from 'node:fs'
import { test } from 'node:test'
import { PROCONSUL_VERSION } from '../../src/agent/config/version.ts'
import { PREVIOUS_VERSION } from '../../src/model/cluster/release.ts'
import { PREVIOUS_LEVEL } from '../../src/model/features.ts'
import { readPage, sectionOf } from '../support/pages.ts'
import { PREVIOUS_RELEASE } from '../support/previous-release.ts'
import { ROOT } from '../support/process.ts'

const UPGRADE_GUIDE = 'docs/guides/upgrade.md'
const PAGES = globSync(['*.md', '{docs,examples}/**/*.md'], { cwd: ROOT })

/** The rows of the table of versions, newest first. */
const RELEASES = Array.from(
  sectionOf(readPage(UPGRADE_GUIDE), 'Versions').matchAll(/^\| (.*?\d) \| (?:`(\w+)`)?.*\| (\d+) \|$/gm),
  ([, version, commit, level]) => ({ version: version!, commit, level: Number(level) }),
)

test('the package and the upgrade guide have the version of the program', () => {
  assert.equal(JSON.parse(readPage('package.json')).version, PROCONSUL_VERSION)
  assert.equal(RELEASES[0]?.version, PROCONSUL_VERSION)
})

test('the changelog has two sections: the newest changes, and those of the release before them', () => {
  const sections = readPage('CHANGELOG.md').match(/(?<=^## ).*/gm)!
  const versions = RELEASES.map(({ version }) => version)
  assert.deepEqual(sections, (sections[0] === 'Unreleased' ? ['Unreleased', ...versions] : versions).slice(0, 2))
})

test('the program and the tests go back to the previous release', () => {
  const { version, commit, level } = RELEASES.find((each) => each.commit !== undefined)!
  assert.deepEqual([version, commit, level], [PREVIOUS_VERSION, PREVIOUS_RELEASE.slice(0, 7), PREVIOUS_LEVEL])
})

test('each release has a fixture of its data', () => {
  const fixtures = globSync('*', { cwd: `${ROOT}/test/e2e/storage/testdata` })
  const lacking = RELEASES.filter(
    ({ version, commit }) => commit && !fixtures.includes(`data-layout-${version}.json.br`),
  )
  assert.deepEqual(lacking, [])
})

test('file names, images and output in the manual have the current version', () => {
  const shown = PAGES.flatMap((page) => readPage(page).match(/(?<=proconsul[_:]|Proconsul v)\d+\.\d+\.\d+/g) ?? [])
  assert.deepEqual([...new Set(shown)], [PROCONSUL_VERSION])
})

test('only the upgrade guide names the commit of a version', () => {
  const commits = RELEASES.flatMap(({ commit }) => commit ?? [])
  assert.deepEqual(
    PAGES.filter((page) => commits.some((commit) => readPage(page).includes(commit))),
    [UPGRADE_GUIDE],
  )
})

/** The pages whose subject includes earlier releases. The internals describe the formats that those have written. */
const HISTORICAL = /^(CHANGELOG\.md|docs\/(guides\/upgrade\.md|reference\/upgrade-notes\.md|internals\/))/

test("a user's page names no earlier release", () => {
  const numbers = RELEASES.slice(1).map(({ version }) => version.replaceAll('.', '\\.'))
  const release = new RegExp(
    `(?<![\\d.])(${numbers.join('|')})(?!\\.?\\d)|\\b(earlier|older)\\s+(releases?|Proconsul)\\b`,
    'gi',
  )
  const named = PAGES.filter((page) => !HISTORICAL.test(page)).flatMap((page) =>
    (readPage(page).match(release) ?? []).map((match) => `${page}: ${match}`),
  )
  assert.deepEqual(named, [])
})
