// Jobfile validates a Nomad job file against the types of HashiCorp's client library, whose struct
// tags list every allowed block and argument.
//
// Usage: jobfile FILE
//
// The output is one JSON object: `job`, with arguments as values and blocks as lists of objects, and
// `errors`, one per line. Runtime variables such as ${NOMAD_IP_http} are left as text.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclparse"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/nomad/api"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

var duration = reflect.TypeOf(time.Duration(0))

type reader struct {
	source    []byte
	variables map[string]cty.Value
	errors    []string
}

func (r *reader) fail(at hcl.Range, text string, values ...any) {
	r.errors = append(r.errors, fmt.Sprintf("%s:%d: ", at.Filename, at.Start.Line)+fmt.Sprintf(text, values...))
}

// value evaluates an argument; runtime variables are left as text.
func (r *reader) value(expression hclsyntax.Expression) (cty.Value, bool) {
	for _, traversal := range expression.Variables() {
		if traversal.RootName() != "var" {
			return cty.StringVal(strings.Trim(string(expression.Range().SliceBytes(r.source)), `"`)), false
		}
	}
	context := &hcl.EvalContext{Variables: map[string]cty.Value{"var": cty.ObjectVal(r.variables)}}
	value, diagnostics := expression.Value(context)
	if diagnostics.HasErrors() {
		r.fail(expression.Range(), "%s", diagnostics.Error())
		return cty.StringVal(""), false
	}
	return value, true
}

// wanted returns the value type of a field, which may be dynamic.
func wanted(kind reflect.Type) cty.Type {
	switch kind.Kind() {
	case reflect.Pointer:
		return wanted(kind.Elem())
	case reflect.String:
		return cty.String
	case reflect.Bool:
		return cty.Bool
	case reflect.Slice:
		return cty.List(wanted(kind.Elem()))
	case reflect.Map:
		return cty.Map(wanted(kind.Elem()))
	case reflect.Interface:
		return cty.DynamicPseudoType
	default:
		return cty.Number
	}
}

func (r *reader) argument(argument *hclsyntax.Attribute, kind reflect.Type) any {
	value, isKnown := r.value(argument.Expr)
	for kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	if isKnown && kind == duration {
		if _, err := time.ParseDuration(fmt.Sprint(plain(value))); err != nil {
			r.fail(argument.SrcRange, "%s: %s", argument.Name, err)
		}
	} else if _, err := convert.Convert(value, wanted(kind)); isKnown && err != nil {
		r.fail(argument.SrcRange, "%s: %s", argument.Name, err)
	}
	return plain(value)
}

func plain(value cty.Value) any {
	data, err := ctyjson.Marshal(value, value.Type())
	if err != nil {
		panic(err)
	}
	var found any
	if err := json.Unmarshal(data, &found); err != nil {
		panic(err)
	}
	return found
}

// block decodes a block as the given type: a tagged struct or a map.
func (r *reader) block(body *hclsyntax.Body, labels []string, kind reflect.Type) map[string]any {
	for kind.Kind() == reflect.Pointer || kind.Kind() == reflect.Slice {
		kind = kind.Elem()
	}
	found := map[string]any{"labels": labels}
	arguments, blocks, named := map[string]reflect.Type{}, map[string]reflect.Type{}, 0
	if kind.Kind() == reflect.Struct {
		for _, field := range reflect.VisibleFields(kind) {
			name, what, _ := strings.Cut(field.Tag.Get("hcl"), ",")
			switch {
			case what == "label":
				named++
			case what == "block":
				blocks[name] = field.Type
			case name != "":
				arguments[name] = field.Type
			}
		}
	}
	if kind != reflect.TypeOf(api.Job{}) && len(labels) != named {
		r.fail(body.SrcRange, "%d labels are wanted, not %d", named, len(labels))
	}
	for name, argument := range body.Attributes {
		its, isKnown := arguments[name]
		if kind.Kind() == reflect.Map {
			its, isKnown = kind.Elem(), true
		}
		if !isKnown {
			r.fail(argument.SrcRange, "there is no argument %s here", name)
			continue
		}
		found[name] = r.argument(argument, its)
	}
	for _, block := range body.Blocks {
		its, isKnown := blocks[block.Type]
		if kind.Kind() == reflect.Map && kind.Elem().Kind() == reflect.Interface {
			its, isKnown = kind, true
		}
		if !isKnown {
			r.fail(block.TypeRange, "there is no block %s here", block.Type)
			continue
		}
		others, _ := found[block.Type].([]any)
		found[block.Type] = append(others, r.block(block.Body, block.Labels, its))
	}
	return found
}

func main() {
	source, err := os.ReadFile(os.Args[1])
	if err != nil {
		panic(err)
	}
	r := &reader{source: source, variables: map[string]cty.Value{}, errors: []string{}}
	var job map[string]any
	file, diagnostics := hclparse.NewParser().ParseHCL(source, os.Args[1])
	for _, one := range diagnostics {
		r.fail(*one.Subject, "%s: %s", one.Summary, one.Detail)
	}
	if !diagnostics.HasErrors() {
		for _, block := range file.Body.(*hclsyntax.Body).Blocks {
			switch block.Type {
			case "variable":
				r.variables[block.Labels[0]], _ = r.value(block.Body.Attributes["default"].Expr)
			case "job":
				job = r.block(block.Body, block.Labels, reflect.TypeOf(api.Job{}))
			default:
				r.fail(block.TypeRange, "there is no block %s here", block.Type)
			}
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(map[string]any{"job": job, "errors": r.errors}); err != nil {
		panic(err)
	}
}
