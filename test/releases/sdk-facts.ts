import ts from 'typescript'
import type { Build } from './build.ts'

/**
 * The exports of the SDK: the values of the loaded module, and the declarations with their public
 * members. Whether types still fit is for the programs in test/consumers to show.
 */
export function* sdkFacts(build: Build): Generator<string> {
  const entries = (['piko', 'piko/admin'] as const).filter((entry) => build.entries.has(entry))
  const files = entries.map((entry) => build.entries.get(entry) as string)
  // Without the types of Node: they take seconds to read, and their members are not Piko's.
  const options = { module: ts.ModuleKind.NodeNext, lib: ['lib.es5.d.ts'], types: [], strict: true }
  const program = ts.createProgram(files, options)
  const checker = program.getTypeChecker()

  /** Follows objects that have no name of their own: `ListenOptions.tls.cert`. */
  function* members(type: ts.Type, path: string, exported: ReadonlySet<string>): Generator<string> {
    for (const part of type.isUnion() ? type.types : [type]) {
      if (part.isStringLiteral()) yield `${path} takes ${part.value}`
      for (const member of part.getProperties().filter(isPublic)) {
        const name = `${path}.${member.name}`
        yield name
        const inner = checker.getTypeOfSymbol(member).getNonNullableType()
        const innerName = (inner.aliasSymbol ?? inner.getSymbol())?.name ?? ''
        if (!exported.has(innerName)) yield* members(inner, name, exported)
      }
    }
  }

  for (const [index, entry] of entries.entries()) {
    const values = Object.keys(build.load(entry) as object)
    yield* values.map((name) => `sdk ${entry} value ${name}`)
    const source = program.getSourceFile(files[index] as string) as ts.SourceFile
    const symbols = checker.getExportsOfModule(checker.getSymbolAtLocation(source) as ts.Symbol)
    const exported = new Set(symbols.map(({ name }) => name))
    for (const symbol of symbols) {
      const path = `sdk ${entry} ${symbol.name}`
      yield path
      yield* members(checker.getDeclaredTypeOfSymbol(symbol), path, exported)
    }
  }
}

/** Whether Piko declares the member for programs. */
function isPublic({ valueDeclaration: declaration, declarations = [] }: ts.Symbol): boolean {
  const node = declaration ?? declarations[0]
  if (node === undefined || node.getSourceFile().isDeclarationFile) return false
  const isHidden =
    ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier
  const name = ts.getNameOfDeclaration(node)
  if (isHidden !== 0 || name === undefined || ts.isComputedPropertyName(name)) return false
  return !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')
}
