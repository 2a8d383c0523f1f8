/** Installs each kind of package that `npm run release` builds in a bare environment, in particular without Node.js. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { isInstalled, MANIFEST, NODE_VERSIONS, PLATFORMS } from '../../../scripts/package/platforms.ts'
import { lacksRpmbuild } from '../../../scripts/package/rpm.ts'
import type { Sbom } from '../../../scripts/release/sbom.ts'
import { whyNoContainers } from '../../support/podman.ts'
import { ROOT } from '../../support/process.ts'
import { installed } from '../../support/programs.ts'
import { arm64, whyNoArm64 } from './arm64.suite.ts'
import { debian } from './debian.suite.ts'
import { executable } from './executable.suite.ts'
import { image } from './image.suite.ts'

const SKIP = process.platform !== 'linux' && 'tried on Linux'
const PLATFORM = PLATFORMS.find(isInstalled)!
const PACKAGES = mkdtempSync(join(tmpdir(), 'proconsul-packages-'))
after(() => rmSync(PACKAGES, { recursive: true }))
const NO_CONTAINERS = SKIP || whyNoContainers()
const NO_RPM = SKIP || lacksRpmbuild()

suite('the packages', { skip: SKIP, timeout: 600_000 }, () => {
  before(() => {
    const kinds = ['zip', 'deb', ...(NO_RPM ? [] : ['rpm']), ...(NO_CONTAINERS ? [] : ['image'])]
    const env = { ...process.env, PROCONSUL_IMAGE_PACKAGES: installed('image') }
    execFileSync('npm', ['run', 'release', '--', `--out=${PACKAGES}`, PLATFORM.name, ...kinds], {
      cwd: ROOT,
      env,
      stdio: 'pipe',
    })
  })

  test('come with their checksums', () => {
    const sums = readdirSync(PACKAGES).find((name) => name.endsWith('SHA256SUMS'))
    const checked = execFileSync('sha256sum', ['--check', '--strict', sums!], { cwd: PACKAGES, encoding: 'utf8' })
    const others = readdirSync(PACKAGES).filter((name) => name !== sums)
    assert.ok(others.some((name) => name.endsWith('LICENCES.txt')))
    assert.deepEqual(checked.trim().split('\n').sort(), others.map((name) => `${name}: OK`).sort())
  })

  test('come with an SBOM that lists what is in each', () => {
    const sbom: Sbom = JSON.parse(readFileSync(join(PACKAGES, `proconsul_${MANIFEST.version}_sbom.cdx.json`), 'utf8'))
    const known = new Set(sbom.components.map((each) => each['bom-ref']))
    assert.equal(known.size, sbom.components.length)
    for (const file of readdirSync(PACKAGES).filter((name) => /\.(zip|deb|rpm|tar)$/.test(name))) {
      const { dependsOn } = sbom.dependencies.find(({ ref }) => ref === file)!
      const has = (start: string) => dependsOn.some((ref) => ref.startsWith(start))
      assert.ok(dependsOn.every((ref) => known.has(ref)))
      for (const start of [
        'npm/re2js@',
        'npm/preact@',
        'npm/%40smithy/signature-v4@',
        `generic/node@${NODE_VERSIONS[PLATFORM.node]}`,
      ])
        assert.ok(has(`pkg:${start}`), `${start} in ${file}`)
      assert.ok(!has('pkg:npm/typescript@'))
      assert.equal(has('pkg:deb/'), file.endsWith('.tar'))
    }
  })

  test('the RPM needs nothing that RHEL 8.0 lacks', { skip: NO_RPM }, () => {
    const file = join(PACKAGES, readdirSync(PACKAGES).find((name) => name.endsWith('.rpm'))!)
    const query = (...args: string[]) =>
      execFileSync('rpm', ['--query', '--package', ...args, file], { encoding: 'utf8' })
    // 8 stands for SHA-256.
    assert.equal(query('--queryformat=%{PAYLOADCOMPRESSOR} %{FILEDIGESTALGO} %{PAYLOADDIGESTALGO}'), 'gzip 8 8')
    const required = query('--requires')
    assert.match(required, /^libatomic\.so\.1/m)
    for (const [prefix, newest] of Object.entries({ GLIBC_2: 28, 'GLIBCXX_3.4': 25, 'CXXABI_1.3': 11 })) {
      const versions = [...required.matchAll(new RegExp(`\\(${prefix}\\.(\\d+)`, 'g'))].map((match) => Number(match[1]))
      assert.ok(versions.length > 0 && versions.every((version) => version <= newest), `${prefix}: ${versions}`)
    }
  })

  suite('the single executable', () => executable(PACKAGES))
  suite('the Debian package', () => debian(PACKAGES))
  suite('the container image', { skip: NO_CONTAINERS }, () => image(PACKAGES))
  suite('the arm64 executable', { skip: whyNoArm64() }, arm64)
})
