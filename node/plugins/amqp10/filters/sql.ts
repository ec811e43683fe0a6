/**
 * Compiles the filter amqp:sql-filter. From the weakest binding to the strongest:
 *
 *   OR;  AND;  NOT;  = <> != < <= > >=, [NOT] IN (...), [NOT] LIKE text [ESCAPE text], IS [NOT] NULL;  + -;  * / %;  sign
 *
 * The limit on tokens also limits the depth of the parser and of the evaluation.
 *
 * Source: AMQP Filter Expressions 1.0, section 6, as far as RabbitMQ 4.2 implements it.
 */
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { like, patternOf } from '../../../../proto/base/sql/sql-like.ts';
import {
  among,
  binary,
  bytesOf,
  COMPARISONS,
  logical,
  not,
  PRODUCTS,
  type Scalar,
  type SqlExpression,
  SUMS,
} from '../../../../proto/base/sql/sql-operators.ts';
import { type Condition, PROPERTY_NAMES, type StoredFields } from './stored-fields.ts';

type Expression = SqlExpression<StoredFields>;

export const SQL_CHARACTERS_MAX = 4096;
export const SQL_TOKENS_MAX = 200;

/** A text, a name in brackets, a word or number, an operator, or any other character. */
const TOKEN =
  /'(?:[^']|'')*'|"(?:[^"]|"")*"|\[(?:[^[\]]|\[\[|\]\])*\]|\d+(?:\.\d+)?[eE][+-]\d+|[\w.]+|<>|[<>!]=|[^ \t\f\r\n]/gu;
const KEYWORD = /^(AND|OR|NOT|IN|IS|LIKE|ESCAPE|NULL|TRUE|FALSE|UTC|INF|NAN)$/i;
const NAME = /^(?:(\w+)\.)?([a-zA-Z]\w*)$/;

/** @throws Amqp10Error */
export function compileSql(sql: string, wallMs: () => number): Condition {
  if (sql.length > 2 * SQL_CHARACTERS_MAX || [...sql].length > SQL_CHARACTERS_MAX) {
    throw invalid(`the expression is too long, expected at most ${SQL_CHARACTERS_MAX} characters`);
  }
  const tokens = sql.match(TOKEN) ?? [];
  if (tokens.length > SQL_TOKENS_MAX) {
    throw invalid(`the expression has ${tokens.length} tokens, expected at most ${SQL_TOKENS_MAX}`);
  }
  const expression = new Parser(tokens, wallMs).whole();
  return (fields) => expression(fields) === true;
}

class Parser {
  private readonly tokens: readonly string[];
  private readonly wallMs: () => number;
  private index = 0;

  constructor(tokens: readonly string[], wallMs: () => number) {
    this.tokens = tokens;
    this.wallMs = wallMs;
  }

  whole(): Expression {
    const expression = this.disjunction();
    if (this.index < this.tokens.length) throw this.unexpected('an operator or the end');
    return expression;
  }

  /** Empty at the end. */
  private get next(): string {
    return this.tokens[this.index] ?? '';
  }

  private disjunction(): Expression {
    const left = this.conjunction();
    return this.takes('OR') ? logical(true, left, this.disjunction()) : left;
  }

  private conjunction(): Expression {
    const left = this.negation();
    return this.takes('AND') ? logical(false, left, this.conjunction()) : left;
  }

  private negation(): Expression {
    return this.takes('NOT') ? not(this.negation()) : this.comparison();
  }

  private comparison(): Expression {
    const left = this.sum();
    const operator = COMPARISONS.get(this.next);
    if (operator !== undefined) {
      this.index++;
      return binary(operator, left, this.sum());
    }
    if (this.takes('IS')) {
      const isNegated = this.takes('NOT');
      this.expect('NULL');
      return (fields) => (left(fields) === null) !== isNegated;
    }
    const isNegated = this.takes('NOT');
    let test = left;
    if (this.takes('IN')) test = among(left, this.list());
    else if (this.takes('LIKE')) test = like(left, this.pattern());
    else if (isNegated) throw this.unexpected('IN or LIKE');
    return isNegated ? not(test) : test;
  }

  private pattern(): number[] {
    return patternOf(this.text(), this.takes('ESCAPE') ? this.text() : null, invalid);
  }

  private list(): Expression[] {
    this.expect('(');
    const list = [this.sum()];
    while (this.takes(',')) list.push(this.sum());
    this.expect(')');
    return list;
  }

  private sum(): Expression {
    return this.chain(SUMS, () => this.chain(PRODUCTS, () => this.signed()));
  }

  private chain(operators: typeof SUMS, operand: () => Expression): Expression {
    for (let left = operand(); ;) {
      const operator = operators.get(this.next);
      if (operator === undefined) return left;
      this.index++;
      left = binary(operator, left, operand());
    }
  }

  private signed(): Expression {
    const sign = SUMS.get(this.next);
    if (sign === undefined) return this.primary();
    this.index++;
    return binary(sign, () => 0n, this.primary());
  }

  private primary(): Expression {
    if (this.takes('(')) {
      const inner = this.disjunction();
      this.expect(')');
      return inner;
    }
    if (this.takes('UTC')) {
      this.expect('(');
      this.expect(')');
      const { wallMs } = this;
      return () => BigInt(Math.floor(wallMs()));
    }
    const constant = constantOf(this.next);
    const operand = constant === null ? fieldOf(this.next) : () => constant;
    if (operand === null) throw this.unexpected('a constant or the name of a field');
    this.index++;
    return operand;
  }

  private text(): string {
    const text = quotedText(this.next);
    if (text === null) throw this.unexpected('a text in quotes');
    this.index++;
    return text;
  }

  private takes(token: string): boolean {
    if (this.next !== token) return false;
    this.index++;
    return true;
  }

  private expect(token: string): void {
    if (!this.takes(token)) throw this.unexpected(`'${token}'`);
  }

  private unexpected(expected: string): Amqp10Error {
    const { next } = this;
    const hint = KEYWORD.test(next) && next !== next.toUpperCase() ? '. Keywords are in upper case' : '';
    const got = next === '' ? 'the expression ends' : `token ${this.index + 1} is '${next.slice(0, 100)}'`;
    return invalid(`${got}, expected ${expected}${hint}`);
  }
}

function quotedText(token: string): string | null {
  const quote = token[0];
  if (token.length < 2 || (quote !== "'" && quote !== '"')) return null;
  return token.slice(1, -1).replaceAll(quote + quote, quote);
}

function constantOf(token: string): Scalar {
  if (token === 'TRUE' || token === 'FALSE') return token === 'TRUE';
  if (/^\d+$/.test(token)) return BigInt(token);
  if (/^\d+(\.\d+)?(e[+-]?\d+)?$/i.test(token)) return Number.isFinite(Number(token)) ? Number(token) : null;
  if (/^0x([\da-fA-F]{2})+$/.test(token)) return Buffer.from(token.slice(2), 'hex').toString('latin1');
  const text = quotedText(token);
  return text === null ? null : bytesOf(text);
}

function fieldOf(token: string): Expression | null {
  if (token.length > 1 && token[0] === '[') {
    const quoted = bytesOf(token.slice(1, -1).replace(/([[\]])\1/g, '$1'));
    return (fields) => fields.application(quoted);
  }
  const [, section = 'a', name] = NAME.exec(token) ?? [];
  if (name === undefined || KEYWORD.test(token)) return null;
  if (section === 'a' || section === 'application_properties') return (fields) => fields.application(name);
  if ((section === 'h' || section === 'header') && name === 'priority') return (fields) => fields.priority();
  const index = section === 'p' || section === 'properties' ? PROPERTY_NAMES.indexOf(name.replaceAll('_', '-')) : -1;
  if (index >= 0) return (fields) => fields.property(index);
  const expected = 'h.priority, a property such as p.group_id, or an application property';
  throw invalid(`unknown field '${token.slice(0, 100)}', expected ${expected}`);
}

function invalid(problem: string): Amqp10Error {
  return new Amqp10Error('invalid-field', problem);
}
