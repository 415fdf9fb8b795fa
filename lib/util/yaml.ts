// Parses users' YAML in linear time. The library's `parseAllDocuments` compares each key of a map with every other, and
// does not limit nesting.

import { Composer, CST, Document, isScalar, Lexer, LineCounter, Parser, Scalar, visit, YAMLParseError } from "yaml";
import { maxNesting, nestingError } from "./nesting";

type Options = Omit<NonNullable<ConstructorParameters<typeof Composer>[0]>, "uniqueKeys"> & {
  /** Keys of one map are duplicates if this is equal. The default is their value. */
  readonly identifyKey?: (key: Scalar) => unknown;
};

/** For `toJS`. The library's default rejects a file in which more than 100 entries share an anchor. */
export const maxAliasCount = 10_000;

/**
 * Parses every document. Syntax errors are in a document's `errors`, with their position in `linePos` and the message.
 * @throws if the text is nested too deeply
 */
export function parseYamlDocuments(text: string, options: Options = {}): Document.Parsed[] {
  const { lineCounter = new LineCounter(), identifyKey = ({ value }: Scalar): unknown => value } = options;
  const documents = [...new Composer({ ...options, uniqueKeys: false }).compose(parseTokens(text, lineCounter))];

  for (const document of documents) {
    document.errors = [...document.errors, ...findDuplicateKeys(document, identifyKey)];

    for (const error of [...document.errors, ...document.warnings]) {
      const position = lineCounter.linePos(error.pos[0]);
      error.linePos = [position];
      error.message += ` at line ${position.line}, column ${position.col}`;
    }
  }
  return documents;
}

function* parseTokens(text: string, lineCounter: LineCounter): Generator<CST.Token> {
  const parser = new Parser(lineCounter.addNewLine);
  lineCounter.addNewLine(0);

  for (const lexeme of new Lexer().lex(text)) {
    yield* parser.next(lexeme);

    // The stack also holds the document and the current scalar.
    if (parser.stack.length > maxNesting + 2) {
      throw new Error(`line ${lineCounter.linePos(parser.offset).line}: ${nestingError}`);
    }
  }
  yield* parser.end();
}

function findDuplicateKeys(document: Document.Parsed, identifyKey: (key: Scalar) => unknown): YAMLParseError[] {
  const errors: YAMLParseError[] = [];

  visit(document, {
    Map: (_, { items }) => {
      const seen = new Set<unknown>();
      for (const key of items.map((pair) => pair.key).filter(isScalar)) {
        const [start = 0, end = 0] = key.range ?? [];
        const id = identifyKey(key);
        if (seen.has(id)) errors.push(new YAMLParseError([start, end], "DUPLICATE_KEY", "Map keys must be unique"));
        seen.add(id);
      }
    },
  });
  return errors;
}
