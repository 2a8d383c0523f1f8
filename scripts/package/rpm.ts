/** Builds an RPM for RHEL 8 and later with rpmbuild, from the same description as the Debian package. */
import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { BUILD_DATE, CONSUL_API_VERSION } from '../../src/agent/config/version.ts'
import { type Contents, modeOf } from './debian/archive.ts'
import { librariesOf } from './elf.ts'
import {
  AUTHORS,
  completions,
  DETAILS,
  documentation,
  SUMMARY,
  scriptOf,
  serviceFiles,
  source,
  VERSION,
} from './linux/description.ts'
import { MANIFEST, type Platform } from './platforms.ts'

const ARCHITECTURES: Record<string, string> = { linux_amd64: 'x86_64', linux_arm64: 'aarch64' }

/** All that the defaults of the building system could change. */
const MACROS = {
  _rpmformat: 4,
  // RHEL reads zstd only from 8.2 on, and xz takes minutes.
  _binary_payload: 'w6.gzdio',
  // SHA-256, since FIPS mode rejects MD5.
  _binary_filedigest_algorithm: 8,
  // Stripping would destroy the program that is embedded in the executable.
  __os_install_post: '%{nil}',
  debug_package: '%{nil}',
  _build_id_links: 'none',
  _buildhost: 'localhost',
  use_source_date_epoch_as_buildtime: 1,
  clamp_mtime_to_source_date_epoch: 1,
}

/** In a scriptlet, `$1` is the number of the package's versions that will be installed afterwards. */
const SCRIPTLETS = {
  pre: 'preserve "$PPID"',
  // Not %post, which runs before Consul's package is erased. Only a first installation lists the services.
  posttrans: 'if [ -e $state/services ]; then configure first; else configure upgrade; fi',
  preun: 'if [ "$1" = 0 ]; then retire; fi',
  postun: 'if [ "$1" = 0 ]; then give_back; fi',
}

export function lacksRpmbuild(): string | undefined {
  if (spawnSync('rpmbuild', ['--version']).status === 0) return undefined
  return 'the RPM needs rpmbuild: install the package rpm on Debian and Ubuntu, or rpm-build on RHEL and Fedora'
}

export async function rpm({ name }: Platform, program: string, folder: string): Promise<string> {
  const architecture = ARCHITECTURES[name]!
  const file = `proconsul-${VERSION}-1.${architecture}.rpm`
  const executable = readFileSync(program)
  const files = { ...serviceFiles(executable), ...(await documentation()) }
  writeRpmOf(files, join(folder, file), { version: VERSION, architecture, libraries: librariesOf(executable) })
  return file
}

/** Writes a package of these files, with the real scripts and relations. */
export function writeRpmOf(contents: Contents, path: string, { version, architecture, libraries }: Release): void {
  // On Debian, rpmbuild does not find them by itself.
  const requires = [...(libraries ?? [])].flatMap(([library, versions]) =>
    ['', ...versions].map((each) => `Requires: ${library}(${each})(64bit)`),
  )
  const files = { ...contents, ...completions('site-functions') }
  const scriptlets = Object.entries(SCRIPTLETS).map(
    ([name, body]) => `%${name}\n${scriptOf(files, source('rpm/rpm.sh'), body).replaceAll('%', '%%')}\n`,
  )
  const spec = `Name: proconsul
Version: ${version}
Release: 1
Summary: ${SUMMARY}
License: ${MANIFEST.license}
Packager: ${AUTHORS}
Provides: consul = ${CONSUL_API_VERSION}
Conflicts: consul
Requires(pre,posttrans,preun,postun): coreutils diffutils findutils grep sed shadow-utils
AutoReqProv: no
${requires.join('\n')}

%description
${DETAILS}

${scriptlets.join('\n')}`
  const listed = Object.keys(files).map((file) => (file.endsWith('/copyright') ? `%license ${file}` : file))
  const folders = new Set(
    Object.keys(files)
      .map(dirname)
      .filter((folder) => folder.includes('/proconsul')),
  )
  buildRpm(spec, files, [...[...folders].map((folder) => `%dir ${folder}`), ...listed], architecture, path)
}

interface Release {
  version: string
  architecture: string
  /** The required symbol versions by shared library. */
  libraries?: Map<string, string[]>
}

/**
 * @param spec without the sections `%install` and `%files`
 * @param listed the lines of `%files`
 */
export function buildRpm(spec: string, files: Contents, listed: string[], architecture: string, path: string): void {
  const work = mkdtempSync(join(tmpdir(), 'proconsul-rpm-'))
  try {
    mkdirSync(join(work, 'root'))
    for (const [file, content] of Object.entries(files)) {
      mkdirSync(join(work, 'root', dirname(file)), { recursive: true })
      writeFileSync(join(work, 'root', file), content, { mode: modeOf(content) })
    }
    // The umask of the build must not show in the modes.
    const install = `%install\nmkdir -p %{buildroot}\ncp -R '${work}/root/.' %{buildroot}\nchmod -R u=rwX,go=rX %{buildroot}`
    writeFileSync(join(work, 'spec'), `${spec}\n${install}\n\n%files\n%defattr(-,root,root,-)\n${listed.join('\n')}\n`)
    const macros = Object.entries({ ...MACROS, _topdir: work, _tmppath: work, _dbpath: join(work, 'db') })
    const defines = macros.map(([name, value]) => `--define=${name} ${value}`)
    const env = { ...process.env, SOURCE_DATE_EPOCH: String(Date.parse(BUILD_DATE) / 1000) }
    const target = `--target=${architecture}-linux`
    execFileSync('rpmbuild', ['-bb', '--quiet', target, ...defines, join(work, 'spec')], { env, stdio: 'pipe' })
    const built = join(work, 'RPMS', architecture)
    copyFileSync(join(built, readdirSync(built)[0]!), path)
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}
