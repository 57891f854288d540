package job

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// findLoss returns an error if the JSON of a value lacks a part of it. It visits what json.Marshal does, so the caller
// must first call that, which detects cycles.
func findLoss(value reflect.Value) error {
	if !value.IsValid() || writesItself(value) {
		return nil
	}
	var err error
	switch value.Kind() {
	case reflect.String:
		if !utf8.ValidString(value.String()) {
			return fmt.Errorf("the string %.40q is not UTF-8: use []byte", value.String())
		}
	case reflect.Pointer, reflect.Interface:
		return findLoss(value.Elem())
	case reflect.Slice, reflect.Array:
		for i := 0; err == nil && i < value.Len() && value.Type().Elem().Kind() != reflect.Uint8; i++ {
			err = findLoss(value.Index(i))
		}
	case reflect.Map:
		for entries := value.MapRange(); err == nil && entries.Next(); {
			if err = findLoss(entries.Key()); err == nil {
				err = findLoss(entries.Value())
			}
		}
	case reflect.Struct:
		return findLostField(value)
	}
	return err
}

// findLostField accepts unexported fields only beside exported ones, in a type whose author can know that it is sent.
func findLostField(value reflect.Value) error {
	hidden, hasExported := "", false
	for i := 0; i < value.NumField(); i++ {
		field := value.Type().Field(i)
		switch {
		case field.Tag.Get("json") == "-":
		case field.IsExported() || field.Anonymous && reflect.Indirect(value.Field(i)).Kind() == reflect.Struct:
			hasExported = true
			if err := findLoss(value.Field(i)); err != nil {
				return err
			}
		case !value.Field(i).IsZero():
			hidden = field.Name
		}
	}
	if hidden != "" && (!hasExported || isStandard(value.Type())) {
		return fmt.Errorf("JSON would lose the unexported field %s of %s: convert the value, or give it MarshalJSON", hidden, value.Type())
	}
	return nil
}

var (
	jsonMarshaler = reflect.TypeOf((*json.Marshaler)(nil)).Elem()
	textMarshaler = reflect.TypeOf((*encoding.TextMarshaler)(nil)).Elem()
)

// writesItself reports whether json.Marshal calls a method of the value. That of a pointer needs an address.
func writesItself(value reflect.Value) bool {
	marshals := func(kind reflect.Type) bool { return kind.Implements(jsonMarshaler) || kind.Implements(textMarshaler) }
	return marshals(value.Type()) || value.CanAddr() && marshals(reflect.PointerTo(value.Type()))
}

// isStandard reports whether a type is from the standard library, whose import paths have no domain.
func isStandard(kind reflect.Type) bool {
	first, _, _ := strings.Cut(kind.PkgPath(), "/")
	return first != "" && !strings.Contains(first, ".") && !hasOwnCode("\n"+kind.PkgPath()+".")
}
