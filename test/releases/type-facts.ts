import ts from 'typescript'

const SCALARS = [
  [ts.TypeFlags.StringLike, 'string'],
  [ts.TypeFlags.NumberLike, 'number'],
  [ts.TypeFlags.BooleanLike, 'boolean'],
  [ts.TypeFlags.Null, 'null'],
  [ts.TypeFlags.Unknown | ts.TypeFlags.Any | ts.TypeFlags.NonPrimitive, 'unknown'],
] as const

const ABSENT = ts.TypeFlags.VoidLike | ts.TypeFlags.Never

/**
 * Describes the JSON form of a TypeScript type. Type names are omitted, so they can change.
 *
 *     $.tunnels[].state string
 *     $.tunnels[].state takes active
 *     $.tunnels[] requires {id,state}
 *
 * All required properties of an object share one fact, so adding one also removes a fact.
 */
export function typeFacts(checker: ts.TypeChecker, root: ts.Type, rootPath = '$'): string[] {
  function* describe(type: ts.Type, path: string, parents: ts.Type[]): Generator<string> {
    if (type.flags & ABSENT || parents.includes(type)) return
    const nested = (inner: ts.Type, step: string) =>
      describe(inner, path + step, [...parents, type])
    if (type.isUnion()) {
      for (const variant of type.types) yield* nested(variant, '')
      return
    }
    // A branded string is an intersection.
    const parts = type.isIntersection() ? type.types : [type]
    const scalar = SCALARS.find(([flags]) => parts.some((part) => part.flags & flags))
    if (scalar !== undefined) {
      yield `${path} ${scalar[1]}`
      if (type.isStringLiteral() || type.isNumberLiteral()) yield `${path} takes ${type.value}`
    } else if (checker.isArrayType(type) || checker.isTupleType(type)) {
      yield `${path} array`
      for (const [index, item] of checker.getTypeArguments(type as ts.TypeReference).entries()) {
        yield* nested(item, checker.isTupleType(type) ? `[${index}]` : '[]')
      }
    } else {
      yield `${path} requires {${listRequired(checker, type).join(',')}}`
      for (const property of type.getProperties()) {
        yield* nested(checker.getTypeOfSymbol(property), `.${property.name}`)
      }
      for (const index of checker.getIndexInfosOfType(type)) yield* nested(index.type, '.*')
    }
  }
  return [...describe(root, rootPath, [])]
}

/** Returns the sorted names of the properties that are always present. JSON omits `undefined`. */
export function listRequired(checker: ts.TypeChecker, type: ts.Type): string[] {
  const isRequired = (property: ts.Symbol) =>
    !checker.isTypeAssignableTo(checker.getUndefinedType(), checker.getTypeOfSymbol(property))
  return type
    .getProperties()
    .filter(isRequired)
    .map(({ name }) => name)
    .sort()
}
