import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { readDnsmasqOptions } from './dnsmasq-options.ts'
import { DNSMASQ_FOLDER } from './texts.ts'

/** Keeps the files of this machine out. */
const ISOLATED = ['--conf-file=/dev/null', `--conf-dir=${DNSMASQ_FOLDER},*.none`]
const read = (args: string) => readDnsmasqOptions([...ISOLATED, ...args.split(' ')]).filter(Boolean)

test('the command line counts in its long and short forms', () => {
  const spellings = [
    '--bind-interfaces --interface=lo',
    '--bind-interfaces --interface lo',
    '-z -i lo',
    '-kzilo',
    '-uzabbix -x /run/zz.pid -zi lo',
  ]
  for (const args of spellings) assert.deepEqual(read(args), ['bind-interfaces', 'interface=lo'], args)
})

test('included files and folders count, each once', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-dnsmasq-'))
  t.after(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'more'))
  const files = {
    main: `conf-dir=${folder}/more/,*.conf # a comment\nconf-file=${folder}/missing`,
    'more/a.conf': `bind-interfaces\nconf-file=${folder}/main`,
    'more/a.conf.bak': 'interface=eth0',
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  assert.deepEqual(read(`-C ${folder}/main`), ['bind-interfaces'])
  assert.deepEqual(read(`-7 ${folder}/more,.conf`), ['interface=eth0'])
})
