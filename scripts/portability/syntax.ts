/** Parses the default tier and all that it imports with this Node.js, without running any of it. */
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { dirname, join } from 'node:path'
import { SourceTextModule } from 'node:vm'
import { ROOT, select } from '../test/tiers.ts'

const files = new Set([...select(['default']), 'src/cli/main.ts'])
for (const file of files) {
  try {
    const code = stripTypeScriptTypes(readFileSync(join(ROOT, file), 'utf8'))
    checkBuiltins(code)
    const onDemand = Array.from(code.matchAll(/\bimport\('(\.[\w./-]+)'\)/g), ([, path]) => path!)
    for (const path of [...new SourceTextModule(code).dependencySpecifiers, ...onDemand])
      if (path.startsWith('.') && path.endsWith('.ts')) files.add(join(dirname(file), path))
  } catch (error) {
    console.error(`${file}: ${error}`)
    process.exitCode = 1
  }
}
console.log(`parsed ${files.size} files with Node.js ${process.versions.node}`)

/** Importing a name that a module lacks is a syntax error too. */
function checkBuiltins(code: string): void {
  for (const [, list, module] of code.matchAll(/^import \{([^}]*)\} from '(node:[\w/]+)'/gm)) {
    for (const name of list!.replaceAll(/ as \w+/g, '').match(/\w+/g) ?? [])
      if (!(name in process.getBuiltinModule(module!)!)) throw new SyntaxError(`${module} lacks ${name}`)
  }
}
