/** Syntax checks for YAML, HCL and XML. They run in syntax-worker.ts. */
import { parser as xmlParser } from '@lezer/xml'
import { parseAllDocuments } from 'yaml'
import { parseHcl } from '../../../src/base/hcl/hcl.ts'
import { split } from './line-endings.ts'

const CHECKS = { yaml: yamlError, hcl: hclError, xml: xmlError }

export type CheckedLanguage = keyof typeof CHECKS

export function errorIn(language: CheckedLanguage, text: string): string | undefined {
  const { plain } = split(text)
  try {
    return plain.trim() === '' ? undefined : CHECKS[language](plain)
  } catch (error) {
    return (error as Error).message
  }
}

function yamlError(text: string): string | undefined {
  const [error] = parseAllDocuments(text, { prettyErrors: true }).flatMap(({ errors }) => errors)
  return error?.message.split('\n')[0]?.replace(/:$/, '')
}

function hclError(text: string): undefined {
  parseHcl(text)
}

function xmlError(text: string): string | undefined {
  const cursor = xmlParser.parse(text).cursor()
  do {
    if (cursor.type.isError || cursor.name === 'MismatchedCloseTag' || cursor.name === 'MissingCloseTag')
      return `Malformed XML at line ${text.slice(0, cursor.from).split('\n').length}`
  } while (cursor.next())
  return undefined
}
