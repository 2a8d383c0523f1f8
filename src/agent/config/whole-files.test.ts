/** Files that start Consul 1.16.4 also start Proconsul, with warnings for unimplemented features. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { suite, test } from 'node:test'
import { load } from './build.testing.ts'
import { FILES, SAMPLE_FILES, withCertificates } from './whole-files.testing.ts'

suite('sample configuration files', () => {
  for (const { name, warned } of SAMPLE_FILES) {
    test(name, () => {
      const given = { args: [`-config-file=${name}`], files: withCertificates(name) }
      const warnings = load(given).warnings.filter((text) => /no effect|deprecated/.test(text))
      for (const key of warned)
        assert.ok(
          warnings.some((text) => new RegExp(`\\b${key}\\b`).test(text)),
          `${key}: ${warnings}`,
        )
      if (warned.length === 0) assert.deepEqual(warnings, [])
    })
  }

  test('every file in the folder is listed', () => {
    assert.deepEqual(readdirSync(FILES).sort(), SAMPLE_FILES.map(({ name }) => name).sort())
  })
})
