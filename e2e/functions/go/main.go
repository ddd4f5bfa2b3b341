// Command function is an OpenFunction function that passes each event on to its output "ledger".
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	ofctx "github.com/OpenFunction/functions-framework-go/context"
	"github.com/OpenFunction/functions-framework-go/framework"
)

func record(ctx ofctx.Context, message []byte) (ofctx.Out, error) {
	// The event of a binding has no data, so the function reports its revision.
	if ctx.GetTopicEvent() == nil {
		message = fmt.Appendf(nil, "%q", os.Getenv("REVISION"))
	}
	if _, err := ctx.Send("ledger", fmt.Appendf(nil, `{"data": %s}`, message)); err != nil {
		out := ctx.ReturnOnInternalError()
		out.GetOut().Metadata = map[string]string{"retry": "true"}
		return out, err
	}
	return ctx.ReturnOnSuccess(), nil
}

func main() {
	runtime, err := framework.NewFramework()
	if err != nil {
		log.Fatal(err)
	}
	runtime.RegisterPlugins(nil)
	if err := runtime.Register(context.Background(), record); err != nil {
		log.Fatal(err)
	}
	log.Fatal(runtime.Start(context.Background()))
}
