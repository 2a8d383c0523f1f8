/**
 * Installs and uninstalls completion for the user's shells. The entries are the same as Consul's, so either program can
 * remove those of the other.
 */
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { homedir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { isSea } from 'node:sea'
import { messageOf } from '../../base/message-of.ts'
import { fail } from '../command.ts'
import type { Io } from '../command-types.ts'
import { singleQuoted } from '../kv/display.ts'

/** `complete` is a bash builtin; zsh needs its completion system and bashcompinit loaded first. */
const ZSH_PREREQUISITES = [
  '(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }',
  'autoload -U +X bashcompinit && bashcompinit',
]
const BASH_FILES = ['.bashrc', '.bash_profile', '.bash_login', '.profile']

interface Shell {
  /** The file that holds the completion entry. */
  path: string
  installed(): boolean
  install(): void
  uninstall(): void
}

/** @returns the exit code */
export function setUpShells(io: Io, action: 'install' | 'uninstall'): number {
  const shells = shellsOf(io.env.HOME || homedir(), commandPath(io.env.PATH ?? ''))
  if (shells.length === 0)
    return fail(io, 'No bash, zsh or fish configuration found: ~/.bashrc, ~/.zshrc and ~/.config/fish do not exist')
  let failed = 0
  for (const shell of shells) {
    try {
      if (shell.installed() === (action === 'install')) {
        io.err(`${shell.path}: completion is ${action === 'install' ? 'already installed' : 'not installed'}`)
        failed++
      } else shell[action]()
    } catch (error) {
      io.err(`${shell.path}: ${messageOf(error)}`)
      failed++
    }
  }
  return failed === 0 ? 0 : 1
}

function shellsOf(home: string, command: string): Shell[] {
  const found: Shell[] = []
  const bash = BASH_FILES.map((name) => join(home, name)).find(existsSync)
  const word = quoted(command)
  // The command path is quoted twice: the shell evaluates it when it reads the line, and again when it runs the
  // completion.
  const twice = quoted(word)
  if (bash !== undefined) found.push(lines(bash, `complete -C ${twice} consul`))
  const zsh = join(home, '.zshrc')
  if (existsSync(zsh)) found.push(lines(zsh, `complete -o nospace -C ${twice} consul`, ZSH_PREREQUISITES))
  const fish = join(home, '.config', 'fish')
  if (existsSync(fish)) found.push(fishFile(join(fish, 'completions', 'consul.fish'), word))
  return found
}

/** Not `shellWord`: an entry must stay the same to be found again, and fish has no `$'...'`. */
const quoted = (text: string) => (/[^\w/.-]/.test(text) ? singleQuoted(text) : text)

/** @param before prerequisite lines, which are added if missing and left in place on uninstall */
function lines(path: string, line: string, before: readonly string[] = []): Shell {
  const read = () => readFileSync(path, 'utf8').split('\n')
  return {
    path,
    installed: () => read().includes(line),
    install() {
      const text = readFileSync(path, 'utf8')
      const separator = text === '' || text.endsWith('\n') ? '' : '\n'
      const existing = read()
      const missing = before.filter((each) => !existing.includes(each))
      appendFileSync(path, `${separator}${[...missing, line].join('\n')}\n`)
    },
    uninstall() {
      const kept = read().filter((each) => each !== line)
      writeFileSync(path, kept.join('\n'))
    },
  }
}

function fishFile(path: string, word: string): Shell {
  return {
    path,
    installed: () => existsSync(path),
    install() {
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, fishScript(word))
    },
    uninstall: () => unlinkSync(path),
  }
}

/** @param command the shell-quoted command path */
export const fishScript = (command: string) => `function __complete_consul
    set -lx COMP_LINE (commandline -cp | string collect)
    ${command}
end
complete -f -c consul -a "(__complete_consul)"
`

/**
 * Returns the path for shells to call. Prefers a `consul` symlink on the PATH, which stays valid across upgrades, over
 * the program's real path.
 */
function commandPath(path: string): string {
  const own = ownProgram()
  for (const folder of path.split(delimiter)) {
    const candidate = resolve(folder, 'consul')
    try {
      if (folder !== '' && statSync(candidate).isFile() && realpathSync(candidate) === own) return candidate
    } catch {
      // Not in this directory.
    }
  }
  return own
}

/**
 * The single executable, or this package's bin/consul, which is two levels above the entry script both in a checkout
 * and when built.
 */
function ownProgram(): string {
  if (isSea()) return realpathSync(process.execPath)
  return realpathSync(resolve(dirname(process.argv[1]!), '..', '..', 'bin', 'consul'))
}
