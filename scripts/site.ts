/** `npm run site -- [--base=/PATH/]` builds the manual as a static site in `site/dist`, to be served under that path. */
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { buildSite } from './site/build.ts'

const { values } = parseArgs({ options: { base: { type: 'string', default: '/' } } })
const generator = resolve(import.meta.dirname, '../site')
buildSite({ generator, output: resolve(generator, 'dist'), base: values.base })
console.log('The site is in site/dist. To view it: npm start --prefix site')
