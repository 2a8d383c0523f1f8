/** Finds the places in the source that refuse or filter by ACL. */
import { globSync, readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { join, posix } from 'node:path'
import { type AnyNode, parse } from 'acorn'

/**
 * - `question`: a call of `Authorizer.allowed`.
 * - `throw`: a statement that throws "Permission denied".
 * - `helper`: a call of a function that contains such a place, if other code calls that function too.
 */
export type Kind = 'question' | 'throw' | 'helper'

export interface PermissionCheck {
  /** `FILE:LINE:COLUMN` */
  id: string
  kind: Kind
  /** The range in the file: of the call, the statement, or the helper's name. */
  start: number
  end: number
  /** Its line of the source. */
  text: string
}

export interface CheckedFile {
  /** JavaScript, with spaces in place of the types. */
  code: string
  checks: PermissionCheck[]
}

interface Module {
  file: string
  source: string
  code: string
  program: AnyNode
  /** For each imported or re-exported name, its origin as `FILE#NAME`. */
  imports: Map<string, string>
}

const NOT_PRODUCT = /[./-](test|testing|suite|d)\.ts$|\/(testing|testdata)\/|^src\/sim\//
const MAY_HAVE_CHECKS = /uthoriz|permit|\.allowed\(|denied/
const DENIAL = /Error\(\s*'permission-denied'|^throw denied\(authorizer\b/
/** A helper takes an authorizer, or has a name that says that it resolves one. */
const AUTHORIZER_PARAMETER = /: Authorizer\b/
const RESOLVING_NAME = /^(permit|authorize)/
/** Such a function only wraps an authorizer, and the places are those that ask the result. */
const AUTHORIZER_RESULT = /\): Authorizer\s*(=>\s*)?$/

/** @returns the files that have checks, by their paths from the root */
export function findChecks(root: string): Map<string, CheckedFile> {
  const files = globSync('src/**/*.ts', { cwd: root }).map((file) => file.replaceAll('\\', '/'))
  const sources = files
    .filter((file) => !NOT_PRODUCT.test(file))
    .sort()
    .map((file): [string, string] => [file, readFileSync(join(root, file), 'utf8')])
  return checksOf(new Map(sources.filter(([, source]) => MAY_HAVE_CHECKS.test(source))))
}

export function checksOf(sources: ReadonlyMap<string, string>): Map<string, CheckedFile> {
  const modules = [...sources].map(([file, source]) => readModule(file, source))
  followReExports(modules)
  const shared = sharedHelpers(modules)
  const found = new Map<string, CheckedFile>()
  for (const module of modules) {
    const checks = [...nodesOf(module.program)].flatMap((node) => {
      const kind = directKind(module, node)
      if (kind !== undefined) return checkAt(module, kind, node)
      const isSharedHelper = node.type === 'CallExpression' && shared.has(calleeOf(module, node) ?? '')
      return isSharedHelper ? checkAt(module, 'helper', node.callee) : []
    })
    if (checks.length > 0) found.set(module.file, { code: module.code, checks })
  }
  return found
}

function readModule(file: string, source: string): Module {
  const code = stripTypeScriptTypes(source)
  const program = parse(code, { ecmaVersion: 'latest', sourceType: 'module', locations: true })
  const imports = new Map<string, string>()
  for (const node of program.body) {
    if ((node.type !== 'ImportDeclaration' && node.type !== 'ExportNamedDeclaration') || !node.source) continue
    const from = posix.join(posix.dirname(file), String(node.source.value))
    for (const each of node.specifiers) {
      if (each.type === 'ImportSpecifier') imports.set(nameOf(each.local), `${from}#${nameOf(each.imported)}`)
      if (each.type === 'ExportSpecifier') imports.set(nameOf(each.exported), `${from}#${nameOf(each.local)}`)
    }
  }
  return { file, source, code, program, imports }
}

const nameOf = (node: AnyNode) => (node.type === 'Identifier' ? node.name : '')

function followReExports(modules: readonly Module[]): void {
  const origins = new Map<string, string>()
  for (const { file, imports } of modules) for (const [name, origin] of imports) origins.set(`${file}#${name}`, origin)
  for (const { imports } of modules) for (const [name, from] of imports) imports.set(name, origins.get(from) ?? from)
}

function* nodesOf(node: AnyNode): Generator<AnyNode> {
  yield node
  for (const child of Object.values(node).flat()) if (typeof child?.type === 'string') yield* nodesOf(child)
}

function directKind({ code }: Module, node: AnyNode): Kind | undefined {
  if (node.type === 'ThrowStatement' && DENIAL.test(code.slice(node.start, node.end))) return 'throw'
  const isQuestion =
    node.type === 'CallExpression' &&
    node.callee.type === 'MemberExpression' &&
    nameOf(node.callee.property) === 'allowed' &&
    node.arguments.length === 3
  return isQuestion ? 'question' : undefined
}

/** @returns the declaration of the function that `node` calls by name, as `FILE#NAME` */
function calleeOf({ file, imports }: Module, node: AnyNode): string | undefined {
  if (node.type !== 'CallExpression' || node.callee.type !== 'Identifier') return undefined
  return imports.get(node.callee.name) ?? `${file}#${node.callee.name}`
}

/** The helpers that have several callers. That a single caller refuses follows from the places inside its helper. */
function sharedHelpers(modules: readonly Module[]): Set<string> {
  const helpers = new Set<string>()
  const callees = new Map<string, (string | undefined)[]>()
  const callCounts = new Map<string | undefined, number>()
  for (const module of modules) {
    for (const node of nodesOf(module.program)) {
      const callee = calleeOf(module, node)
      callCounts.set(callee, (callCounts.get(callee) ?? 0) + 1)
      const name = helperName(module, node)
      if (name === undefined) continue
      const inside = [...nodesOf(node)]
      if (inside.some((each) => directKind(module, each) !== undefined)) helpers.add(name)
      callees.set(
        name,
        inside.map((each) => calleeOf(module, each)),
      )
    }
  }
  // A set's iterator also visits what is added meanwhile, so this finds the callers of callers.
  for (const helper of helpers) for (const [name, called] of callees) if (called.includes(helper)) helpers.add(name)
  return new Set([...helpers].filter((name) => (callCounts.get(name) ?? 0) > 1))
}

function helperName({ file, source }: Module, node: AnyNode): string | undefined {
  if (node.type !== 'FunctionDeclaration' && node.type !== 'VariableDeclarator') return undefined
  const declared = node.type === 'VariableDeclarator' ? node.init : node
  if (!node.id || (declared?.type !== 'FunctionDeclaration' && declared?.type !== 'ArrowFunctionExpression'))
    return undefined
  const signature = source.slice(node.start, declared.body.start)
  const isHelper = AUTHORIZER_PARAMETER.test(signature) || RESOLVING_NAME.test(nameOf(node.id))
  return isHelper && !AUTHORIZER_RESULT.test(signature) ? `${file}#${nameOf(node.id)}` : undefined
}

function checkAt({ file, source }: Module, kind: Kind, { start, end, loc }: AnyNode): PermissionCheck {
  const { line, column } = loc!.start
  return { id: `${file}:${line}:${column + 1}`, kind, start, end, text: source.split('\n')[line - 1]!.trim() }
}
