/** Compares the small languages with Consul 1.16.4's answers to generated expressions, which record.ts has recorded. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { expandTemplate } from '../../../src/agent/config/network/sockaddr.ts'
import { messageOf } from '../../../src/base/message-of.ts'
import { drain } from '../../../src/base/slices.ts'
import { compileFilter, SERVICE_NODE_FIELDS } from '../../../src/core/filter/filter.ts'
import { bindingRuleError } from '../../../src/core/login/bindings.ts'
import type { TokenConfig } from '../../../src/core/login/config.ts'
import { identityOfClaims } from '../../../src/core/login/identity.ts'
import { renderTemplate, templateProblem } from '../../../src/core/store/catalog/query-template.ts'
import type { AclBindingRule } from '../../../src/model/acl/acl.ts'
import { NO_QUERY } from '../../../src/model/catalog/prepared-query.ts'
import { INTERFACES } from './addresses.ts'
import { CLAIM_MAPPINGS, type Language, LOOKED_UP, PANICS, readRecording, TEMPLATE } from './recorded.ts'

const { instances, answers } = readRecording()
const queryOf = (text: string) => ({ ...NO_QUERY, ...TEMPLATE, Service: { ...NO_QUERY.Service, Tags: [text] } })

function rule(fields: Partial<AclBindingRule>): string {
  const blank = identityOfClaims({ ClaimMappings: CLAIM_MAPPINGS } as unknown as TokenConfig, { values: {}, lists: {} })
  const whole = { Selector: '', BindType: 'service', BindName: 'web', ...fields } as AclBindingRule
  return bindingRuleError(whole, blank) ?? 'valid'
}

const OURS: Record<Language, (text: string) => string> = {
  templates(text) {
    const rendered = renderTemplate(queryOf(text), LOOKED_UP, {})
    return typeof rendered === 'string' ? rendered : `= ${rendered.Service.Tags![0]}`
  },
  'bind names': (BindName) => rule({ BindName }),
  selectors: (Selector) => rule({ Selector }),
  filters(text) {
    try {
      const filter = compileFilter(text, SERVICE_NODE_FIELDS)
      return `= ${(filter ? drain(filter.select(instances)) : instances).map(({ ServiceID }) => ServiceID)}`
    } catch (error) {
      return messageOf(error)
    }
  },
  'address templates'(text) {
    const found = expandTemplate(text, INTERFACES)
    return 'text' in found ? found.text : 'error'
  },
}

function agrees(language: Language, text: string, consul: string, ours: string): boolean {
  if (language === 'templates' && consul === PANICS) return templateProblem(queryOf(text)) === undefined
  // Some templates that Consul rejects have an obvious meaning, such as an offset past the end.
  return consul === ours || (language === 'address templates' && consul === 'error')
}

for (const language of Object.keys(OURS) as Language[]) {
  test(`generated ${language} have Consul's results`, () => {
    assert.ok(answers[language].length > 500)
    const differences = answers[language]
      .map(([text, consul]) => ({ text, consul, ours: OURS[language](text) }))
      .filter(({ text, consul, ours }) => !agrees(language, text, consul, ours))
      .sort((a, b) => a.text.length - b.text.length)
    const shown = differences.slice(0, 25).map((each) => JSON.stringify(each))
    assert.equal(differences.length, 0, `${differences.length} differ, such as:\n${shown.join('\n')}`)
  })
}
