import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { renderTemplate, TemplateError } from './template.ts'

const DATA = { Name: 'web', Empty: '', Yes: true, No: false, List: ['a', 'b'], None: [], Inner: { Port: '80' } }
const render = (template: string) => renderTemplate(template, DATA)

test('renders as Go does', () => {
  for (const [template, expected] of [
    ['{"a": {"b": "{{ .Name }}"}}', '{"a": {"b": "web"}}'],
    ['{{.Inner.Port}} {{$.Name}} {{.List}} {{.Yes}} {{-3}}', '80 web [a b] true -3'],
    ['a \n{{- .Name -}}\n b {{- /* }} */ -}} c{{/**/}}', 'awebbc'],
    ['{{"}}\\n"}}{{`\\n`}}', '}}\n\\n'],
    ['{{if .Empty}}1{{else if (not .None)}}2{{else}}3{{end}}.', '2.'],
    ['{{if .No}}1{{else if .No}}2{{else}}{{if .Yes}}3{{end}}4{{end}}', '34'],
    ['{{if ne .Empty ""}}{{.Empty}}{{else}}default{{end}}', 'default'],
    ['{{range $i, $e := .List}}{{if $i}},{{end}}{{$e}}{{.}}{{end}}', 'aa,bb'],
    ['{{range $e := .List}}{{$e}}{{$.Name}}{{end}}{{range .None}}x{{else}}!{{end}}', 'awebbweb!'],
    ['{{with .Inner}}{{.Port}}{{end}}{{with .Empty}}x{{else}}{{.Name}}{{end}}', '80web'],
    ['{{$x := 1}}{{if .Yes}}{{$x = 2}}{{end}}{{if .Yes}}{{$x := 3}}{{end}}{{$x}}', '2'],
    ['{{or .Empty .Name}} {{and .Name .No}} {{eq .Name "db" "web"}} {{gt (len .List) 1}}', 'web false true true'],
    ['{{index .List 1 | printf "%s=%q 100%%" .Name}} {{print 1 2 "a" 3}}', 'web="b" 100% 1 2a3'],
  ] as const)
    assert.equal(render(template), expected, template)
})

test('names the line and the cause of an error', () => {
  for (const [template, message] of [
    ['\n\n{{.Nome}}', 'line 3: unknown field Nome'],
    ['{{.constructor}}', 'line 1: unknown field constructor'],
    ['\n{{if .Yes}}\n', 'line 2: if has no end'],
    ['{{end}}', 'line 1: unexpected end'],
    ['{{if .Yes}}{{else}}{{else}}{{end}}', 'line 1: unexpected else'],
    ['{{.Name', 'line 1: unclosed action, or an unexpected character in it'],
    ['{{if .Yes}}{{$x := 1}}{{end}}{{$x}}', 'line 1: undefined variable $x'],
    ['{{eq .Name 1}}', 'line 1: incompatible types for comparison'],
    ['{{.Name 1}}', 'line 1: only functions take arguments'],
    ['{{template "x"}}', /^line 1: function "template" is not supported: use not, and/],
  ] as const)
    assert.throws(() => render(template), { name: 'TemplateError', message }, template)
})

test('refuses templates that nest or grow without bound', () => {
  assert.throws(() => render('{{if .Yes}}'.repeat(1000)), /nested too deeply/)
  assert.throws(() => render(`{{${'('.repeat(1000)}}}`), /nested too deeply/)
  assert.throws(() => render(`{{$x := "x"}}${'{{$x = print $x $x}}'.repeat(60)}`), /too much output/)
  const loops = `${'{{range $.List}}'.repeat(60)}${'x'.repeat(1000)}${'{{end}}'.repeat(60)}`
  assert.throws(() => render(loops), /too much output/)
})

test('any template renders, or fails with a TemplateError', async () => {
  const words = 'if else end range with not len index printf eq . .List .Name $ $x := = , | ( ) "%s" 1 - /* */ ` "'
  const action = fc.array(fc.constantFrom(...words.split(' ')), { maxLength: 5 }).map((all) => `{{${all.join(' ')}}}`)
  await fc.assert(
    fc.property(fc.array(fc.oneof(action, fc.string()), { maxLength: 4 }), (pieces) => {
      const template = pieces.join('')
      try {
        const output = render(template)
        if (!template.includes('{{')) assert.equal(output, template)
      } catch (error) {
        assert.ok(error instanceof TemplateError && template.includes('{{'), String(error))
        assert.doesNotMatch(error.message, /Cannot read|is not a function|is not iterable/)
      }
    }),
    { seed: 1, numRuns: 1000 },
  )
})
